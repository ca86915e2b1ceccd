//! Reads the metadata store through the filers' HTTP ports.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_api::tls::{Role, Tls};
use quorate_dns::Freshness;
use reqwest::StatusCode;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use crate::repository::sha256;
use crate::{Context as _, Error, ErrorKind, Result};

const PAGE_ENTRIES: usize = 1024;
const FINGERPRINT_DIGITS: usize = 32;
/// Entries include their chunks. A larger page is requested again with fewer entries.
const REPLY_BYTES_MAX: usize = 8 << 20;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// The time for all attempts at a request. Longer than a failover of the metadata store.
const RETRY_FOR: Duration = Duration::from_secs(70);
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// Go's `os.ModeDir`.
const DIRECTORY_MODE: u32 = 1 << 31;
const PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/');

/// A file or directory in the metadata store.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Entry {
    pub(super) full_path: String,
    pub(super) mode: u32,
    pub(super) mtime: String,
    pub(super) mime: String,
    /// In Base64.
    pub(super) md5: Option<String>,
    pub(super) file_size: u64,
    /// Values in Base64.
    pub(super) extended: Option<BTreeMap<String, Option<String>>>,
    #[serde(default, rename = "chunks")]
    pub(super) chunks: Vec<Chunk>,
}

/// What changes when a chunk is replaced.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Chunk {
    e_tag: String,
    modified_ts_ns: i64,
}

impl Entry {
    pub(super) fn name(&self) -> &str {
        self.full_path.rsplit('/').next().unwrap_or_default()
    }

    /// A digest that changes with the content, metadata or tags of its object.
    pub(super) fn fingerprint(&self) -> Option<String> {
        let mut digest = sha256(&serde_json::to_vec(self).ok()?);
        digest.truncate(FINGERPRINT_DIGITS);
        Some(digest)
    }

    pub(super) const fn is_directory(&self) -> bool {
        self.mode & DIRECTORY_MODE != 0
    }

    pub(super) fn attribute(&self, name: &str) -> Option<String> {
        let value = self.extended.as_ref()?.get(name)?.as_ref()?;
        String::from_utf8(BASE64_STANDARD.decode(value).ok()?).ok()
    }
}

#[derive(Deserialize)]
struct Page {
    /// Distinguishes a listing from a file that has replaced the directory.
    #[serde(rename = "EmptyFolder")]
    _is_empty: IgnoredAny,
    #[serde(rename = "Entries")]
    entries: Option<Vec<Entry>>,
}

enum Reply<T> {
    Found(T),
    NotFound,
    TooLarge,
}

/// The filers of one cluster. They share a store, so any of them can answer.
#[derive(Debug, Clone)]
pub(super) struct Filers {
    all: Vec<Filer>,
    /// The index of the one that answered last.
    current: Arc<AtomicUsize>,
    pub(super) retry_for: Duration,
}

impl Filers {
    /// None without `addresses`. Connects on first use.
    pub(super) fn new(addresses: &[String], tls: Option<&Tls>) -> Result<Option<Self>> {
        let all = addresses.iter().map(|address| Filer::new(address, tls));
        let filers = Self {
            all: all.collect::<Result<_>>()?,
            current: Arc::default(),
            retry_for: RETRY_FOR,
        };
        Ok((!addresses.is_empty()).then_some(filers))
    }

    pub(super) async fn lookup(&self, path: &str) -> Result<Option<Entry>> {
        self.retry(path, |filer| filer.lookup(path)).await
    }

    /// The next entries of a directory after the name `after`.
    ///
    /// Only an empty page is the end: a filer whose query breaks off returns a short page as the last.
    pub(super) async fn list(&self, directory: &str, after: &str) -> Result<Vec<Entry>> {
        self.retry(directory, |filer| filer.list(directory, after)).await
    }

    async fn retry<'a, T, F>(&'a self, path: &str, request: impl Fn(&'a Filer) -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let mut last = Error::failed("no filer answered");
        let attempts = async {
            let first = self.current.load(Ordering::Relaxed);
            for (index, filer) in self.all.iter().enumerate().cycle().skip(first) {
                match Box::pin(request(filer)).await.context(&filer.address) {
                    Ok(reply) => {
                        self.current.store(index, Ordering::Relaxed);
                        return Some(reply);
                    }
                    Err(error) => last = error,
                }
                if last.kind() == ErrorKind::Invalid {
                    break;
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
            None
        };
        let reply = tokio::time::timeout(self.retry_for, attempts).await;
        reply.ok().flatten().ok_or_else(|| {
            Error::failed(format!(
                "cannot read {path:?} from the filers: {last}. Check `filers` and `filers_tls` in the backup worker's \
                 configuration, and `quorate storage check`"
            ))
        })
    }
}

#[derive(Debug, Clone)]
struct Filer {
    address: String,
    origin: String,
    http: reqwest::Client,
}

/// Resolves every name to one `host:port`, because the filers' certificates name their role instead of their host.
struct FixedAddress(String);

impl Resolve for FixedAddress {
    fn resolve(&self, _: Name) -> Resolving {
        let address = self.0.clone();
        Box::pin(async move {
            let found = quorate_dns::resolve(&address, Freshness::CURRENT).await?;
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}

impl Filer {
    fn new(address: &str, tls: Option<&Tls>) -> Result<Self> {
        let http = reqwest::Client::builder()
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .dns_resolver(FixedAddress(address.to_owned()))
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(REQUEST_TIMEOUT);
        let (scheme, http) = match tls {
            Some(tls) => ("https", http.tls_backend_preconfigured((*tls.link_client()).clone())),
            None => ("http", http.tls_certs_only([])),
        };
        Ok(Self {
            address: address.to_owned(),
            origin: format!("{scheme}://{}", Role::Seaweedfs.dns_suffix()),
            http: http.build().context("cannot create a client for the filers")?,
        })
    }

    async fn lookup(&self, path: &str) -> Result<Option<Entry>> {
        match self.get(path, &[("metadata", "true")]).await? {
            Reply::Found(entry) => Ok(Some(entry)),
            Reply::NotFound => Ok(None),
            Reply::TooLarge => Err(too_large()),
        }
    }

    async fn list(&self, directory: &str, after: &str) -> Result<Vec<Entry>> {
        let mut limit = PAGE_ENTRIES;
        let error = loop {
            let query = [("lastFileName", after), ("limit", &limit.to_string())];
            match self.get::<Page>(directory, &query).await {
                Ok(Reply::Found(page)) => return Ok(page.entries.unwrap_or_default()),
                Ok(Reply::TooLarge) if limit > 1 => limit /= 4,
                Ok(Reply::TooLarge) => break too_large(),
                Ok(Reply::NotFound) => break Error::failed("it cannot list the directory"),
                Err(error) => break error,
            }
        };
        // A listing also ends in 404 if the store fails. A lookup tells that from a directory that was deleted.
        match self.lookup(directory).await? {
            Some(entry) if entry.is_directory() => Err(error),
            _ => Ok(Vec::new()),
        }
    }

    async fn get<T: DeserializeOwned>(&self, path: &str, query: &[(&str, &str)]) -> Result<Reply<T>> {
        let url = format!("{}{}", self.origin, utf8_percent_encode(path, PATH));
        let request = self.http.get(url).query(query).header("accept", "application/json");
        let sent = request.send().await.map_err(reqwest::Error::without_url);
        let mut response = sent.context("no reply")?;
        match response.status() {
            StatusCode::OK => {}
            StatusCode::NOT_FOUND => return Ok(Reply::NotFound),
            status @ (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => {
                return Err(Error::invalid(format!(
                    "HTTP {status}; the filer must allow directory listings without a token"
                )));
            }
            status => return Err(Error::failed(format!("HTTP {status}"))),
        }
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.context("the reply broke off")? {
            if body.len() + chunk.len() > REPLY_BYTES_MAX {
                return Ok(Reply::TooLarge);
            }
            body.extend_from_slice(&chunk);
        }
        let reply = serde_json::from_slice(&body).context("the reply is not that of a filer")?;
        Ok(Reply::Found(reply))
    }
}

fn too_large() -> Error {
    Error::failed(format!("an entry exceeds {REPLY_BYTES_MAX} bytes"))
}
