//! Reads a bucket's tree through the filers' HTTP API, and counts a page's work.
//!
//! A filer reports two failures of its store as ordinary results, so both are confirmed: a failed listing as 404, and
//! a result that broke off as the end of the directory.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http::header::{ACCEPT, ACCEPT_RANGES, HOST, IF_MODIFIED_SINCE};
use http::{Request, StatusCode};
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_api::clock::Clock;
use quorate_api::s3::ListingFault;
use quorate_model::Moment;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::timeout;

use super::entry::Entry;
use super::tree::{Batch, Tree, Unlisted};
use crate::connections::Connections;
use crate::filers::{ENTRY_MAX, Filers, versioning};
use crate::payload::empty;
use crate::request::{FAR_FUTURE, IN_PATH};

/// A page ends early after this many requests, entries or seconds. In a bucket with versioning, every key takes a
/// request, also a deleted one.
const REQUESTS_MAX: usize = 5000;
const ENTRIES_MAX: usize = 50_000;
const PAGE_TIME_MAX: Duration = Duration::from_secs(10);
/// The end of a shorter listing is not confirmed, because a database sends so few rows in one piece.
const CONFIRM_ABOVE_BYTES: usize = 4096;

/// One bucket, for the duration of one page.
#[derive(Debug)]
pub(super) struct FilerTree<'a> {
    filers: &'a Filers,
    bucket: &'a str,
    /// How long to wait for a filer before another one is asked too.
    hedge_delay: Duration,
    /// How long to wait for any one result.
    timeout: Duration,
    started: Moment,
    requests: AtomicUsize,
    entries: AtomicUsize,
}

/// A filer's response to a `GET`.
enum Reply {
    Json(Bytes),
    NotFound,
    /// The path is served as a file.
    Content,
    TooLarge,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listing {
    entries: Option<Vec<Entry>>,
}

impl<'a> FilerTree<'a> {
    pub(super) fn new(filers: &'a Filers, bucket: &'a str, hedge_delay: Duration, timeout: Duration) -> Self {
        Self {
            filers,
            bucket,
            hedge_delay,
            timeout,
            started: Clock.now(),
            requests: AtomicUsize::new(0),
            entries: AtomicUsize::new(0),
        }
    }

    /// Whether versioning is enabled or suspended.
    pub(super) async fn has_versioning(&self) -> Result<bool, Unlisted> {
        let path = format!("/buckets/{}", self.bucket);
        if let Some(bucket) = self.ask(|filer| metadata::<Value>(filer, &path)).await? {
            return Ok(versioning(&bucket).is_some());
        }
        Err(match self.ask(|filer| metadata::<Value>(filer, "/buckets")).await? {
            Some(_) => Unlisted::NoBucket,
            None => Unlisted::Fault(ListingFault::BucketsElsewhere),
        })
    }

    /// The filers' path for a key. `None` if it cannot exist: a filer would take it for another path.
    fn path(&self, key: &str) -> Option<String> {
        let is_stored = key.split_terminator('/').all(|name| !matches!(name, "" | "." | ".."));
        is_stored.then(|| format!("/buckets/{}/{}", self.bucket, utf8_percent_encode(key, IN_PATH)))
    }

    /// Repeats a request at the filers until one has a result other than `Unlisted::Unavailable`.
    async fn ask<T, F>(&self, request: impl Fn(&'a Arc<Connections>) -> F) -> Result<T, Unlisted>
    where
        F: Future<Output = Result<T, Unlisted>>,
    {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let answered = self.filers.first_answer(self.hedge_delay, |filer| {
            let result = request(filer);
            async { Some(result.await).filter(|it| !matches!(it, Err(Unlisted::Unavailable))) }
        });
        let answered = timeout(self.timeout, Box::pin(answered)).await;
        answered.unwrap_or(Err(Unlisted::Unavailable))
    }
}

impl Tree for FilerTree<'_> {
    async fn read(&self, directory: &str, after: &str, limit: usize) -> Result<Batch, Unlisted> {
        let mut batch = Batch {
            entries: Vec::new(),
            is_last: true,
        };
        let Some(path) = self.path(directory) else {
            return Ok(batch);
        };
        loop {
            let last = batch.entries.last().map_or(after, |last| &last.name);
            let left = limit - batch.entries.len();
            let (entries, is_end) = self.ask(|filer| list(filer, &path, last, left)).await?;
            self.entries.fetch_add(entries.len(), Ordering::Relaxed);
            batch.entries.extend(entries);
            if is_end || batch.entries.len() >= limit {
                batch.is_last = is_end;
                return Ok(batch);
            }
        }
    }

    async fn lookup(&self, path: &str) -> Result<Option<Entry>, Unlisted> {
        match self.path(&format!("{path}/")) {
            Some(path) => self.ask(|filer| metadata(filer, path.trim_end_matches('/'))).await,
            None => Ok(None),
        }
    }

    fn is_spent(&self) -> bool {
        self.requests.load(Ordering::Relaxed) > REQUESTS_MAX
            || self.entries.load(Ordering::Relaxed) > ENTRIES_MAX
            || Clock.now().since(self.started) > PAGE_TIME_MAX
    }
}

/// Some of the next `limit` entries, and whether the directory is known to end with them. If not, there is at least one.
async fn list(
    filer: &Arc<Connections>,
    directory: &str,
    after: &str,
    mut limit: usize,
) -> Result<(Vec<Entry>, bool), Unlisted> {
    let json = loop {
        let encoded = utf8_percent_encode(after, NON_ALPHANUMERIC);
        let reply = get(filer, &format!("{directory}?limit={limit}&lastFileName={encoded}")).await?;
        let if_directory = match reply {
            Reply::Json(json) => break json,
            // The entries of large objects list thousands of chunks.
            Reply::TooLarge if limit > 1 => {
                limit = limit.div_ceil(8);
                continue;
            }
            Reply::NotFound | Reply::TooLarge => Unlisted::Unavailable,
            // Filers such as 3.55 serve a directory that has a content type as a file.
            Reply::Content => Unlisted::Fault(ListingFault::Refused),
        };
        return match metadata::<Entry>(filer, directory.trim_end_matches('/')).await? {
            Some(entry) if entry.is_directory() => Err(if_directory),
            _ => Ok((Vec::new(), true)),
        };
    };
    let listing: Listing = serde_json::from_slice(&json).map_err(|_| Unlisted::Unavailable)?;
    let mut entries = listing.entries.unwrap_or_default();
    let is_end = entries.len() < limit && (entries.is_empty() || json.len() <= CONFIRM_ABOVE_BYTES);
    // A collation that pads with spaces returns `a` after `a` and a control character, which a seek may ask for.
    entries.retain(|entry| !after.starts_with(&entry.name));
    let names = std::iter::once(after).chain(entries.iter().map(|entry| entry.name.as_str()));
    if !names.is_sorted_by(|earlier, later| earlier < later) || (entries.is_empty() && !is_end) {
        return Err(Unlisted::Fault(ListingFault::Unordered));
    }
    Ok((entries, is_end))
}

async fn metadata<T: for<'de> Deserialize<'de>>(filer: &Arc<Connections>, path: &str) -> Result<Option<T>, Unlisted> {
    match get(filer, &format!("{path}?metadata=true")).await? {
        Reply::Json(json) => serde_json::from_slice(&json).map_err(|_| Unlisted::Unavailable),
        Reply::NotFound => Ok(None),
        Reply::Content => Err(Unlisted::Fault(ListingFault::Refused)),
        Reply::TooLarge => Err(Unlisted::Unavailable),
    }
}

async fn get(filer: &Arc<Connections>, path: &str) -> Result<Reply, Unlisted> {
    let request = Request::get(path).header(HOST, filer.address());
    // With this condition, a file in the place of a directory is not downloaded.
    let request = request
        .header(ACCEPT, "application/json")
        .header(IF_MODIFIED_SINCE, FAR_FUTURE);
    let request = request.body(empty()).map_err(|_| Unlisted::Unavailable)?;
    let response = filer.send(request).await.map_err(|_| Unlisted::Unavailable)?;
    let status = response.status();
    if status == StatusCode::NOT_MODIFIED || response.headers().contains_key(ACCEPT_RANGES) {
        return Ok(Reply::Content);
    }
    match (status, Limited::new(response.into_body(), ENTRY_MAX).collect().await) {
        (StatusCode::OK, Ok(body)) => Ok(Reply::Json(body.to_bytes())),
        (StatusCode::OK, Err(error)) if error.is::<LengthLimitError>() => Ok(Reply::TooLarge),
        (StatusCode::NOT_FOUND, _) => Ok(Reply::NotFound),
        (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN | StatusCode::METHOD_NOT_ALLOWED, _) => {
            Err(Unlisted::Fault(ListingFault::Refused))
        }
        _ => Err(Unlisted::Unavailable),
    }
}
