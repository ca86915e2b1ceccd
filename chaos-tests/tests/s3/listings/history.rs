//! One seeded history of changes to a bucket, after which every read and listing must match the model.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_api::clock::Clock;
use quorate_chaos::s3::Client;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, IteratorRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use tokio::time::sleep;

use super::model::{Model, NULL, Version};
use super::pages::{Operation, Request};
use super::set_versioning;

/// They share beginnings, sort on either side of the slash, are not ASCII, are special in SQL, XML or URLs, or are
/// reserved by SeaweedFS.
const NAMES: [&str; 22] = [
    "net",
    "net-large",
    "net.json",
    "net 2",
    "net ",
    "net0",
    "Net",
    "net.versions",
    "net.w",
    "day=1",
    "day=12",
    "n_t",
    "n%",
    "a+b&<c>",
    "*?#",
    "한글",
    "한",
    "😀",
    "~",
    ".versions",
    ".uploads",
    "v_null",
];
const DELIMITERS: [&str; 10] = ["", "", "", "/", "/", "/", "-", ".", "et", "한"];
/// Appended to the beginning of a key, to make values that are no keys.
const TAILS: [&str; 10] = ["", "", "", "", "/", "//", "-", "%", "_", "~"];
/// Less than the router waits before it repeats an upload.
const REPEATED_AFTER: Duration = Duration::from_millis(400);
const ROUNDS: usize = 3;
const CHANGES_PER_ROUND: usize = 20;
const LISTINGS_PER_ROUND: usize = 12;

/// How many changes were made, and how many were refused.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Counts {
    pub(super) made: usize,
    pub(super) refused: usize,
}

pub(super) struct History<'a> {
    client: &'a Client,
    rng: StdRng,
    /// The few names of this history, so that its keys meet.
    names: Vec<&'static str>,
    model: Model,
    versioning: Option<&'static str>,
    /// Every key that a request has named.
    touched: BTreeSet<String>,
    /// The ids that responses have named.
    acknowledged: BTreeSet<String>,
    /// The key, `ETag` and size of each upload that the router may have repeated.
    slow_uploads: Vec<(String, Option<(String, usize)>)>,
    log: Vec<String>,
    counts: Counts,
}

impl<'a> History<'a> {
    pub(super) async fn run(client: &'a Client, seed: u64) -> Result<Counts> {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut names = Vec::from_iter(NAMES.sample(&mut rng, 5).copied());
        names.push("net");
        let mut history = Self {
            client,
            rng,
            names,
            model: Model::default(),
            versioning: None,
            touched: BTreeSet::new(),
            acknowledged: BTreeSet::new(),
            slow_uploads: Vec::new(),
            log: Vec::new(),
            counts: Counts::default(),
        };
        for _ in 0..ROUNDS {
            let result = history.round().await;
            result.with_context(|| format!("seed {seed}, after:\n{}\n", history.log.join("\n")))?;
        }
        Ok(history.counts)
    }

    async fn round(&mut self) -> Result<()> {
        for _ in 0..CHANGES_PER_ROUND {
            self.change().await?;
        }
        self.delete_duplicates().await?;
        self.compare_reads().await?;
        for nth in 0..LISTINGS_PER_ROUND {
            let request = match nth {
                0 => Request::default(),
                _ => self.random_request(),
            };
            let (found, expected) = (request.pages(self.client).await?, self.model.pages(&request));
            ensure!(
                found == expected,
                "{request:?}\nfound    {found:?}\nexpected {expected:?}"
            );
        }
        Ok(())
    }

    async fn change(&mut self) -> Result<()> {
        let mut key = self.random_key();
        // SeaweedFS 4.18 refuses a key that is also a directory, so most such keys are drawn again.
        while self.touched.iter().any(|other| is_nested(&key, other)) && self.rng.random_bool(0.8) {
            key = self.random_key();
        }
        self.touched.insert(key.clone());
        let body = format!("{} of {key}", self.log.len()).into_bytes();
        match self.rng.random_range(0..100) {
            0..4 => {
                let state = if self.versioning == Some("Enabled") {
                    "Suspended"
                } else {
                    "Enabled"
                };
                self.log.push(format!("versioning {state}"));
                self.versioning = Some(state);
                set_versioning(self.client, state).await
            }
            4..24 => self.delete(&key).await,
            24..32 => self.delete_version().await,
            _ if key.ends_with('/') => {
                self.store("put", &key, Vec::new(), self.client.upload(&key, Vec::new()))
                    .await
            }
            _ if self.shares_entry(&key) => Ok(()),
            32..42 => self.copy(&key).await,
            42..47 => self.upload_in_one_part(&key, body).await,
            _ => {
                self.store("put", &key, body.clone(), self.client.upload(&key, body))
                    .await
            }
        }
    }

    /// Sends a change. `None` if it is refused for a reason that the manual gives.
    async fn send(&mut self, what: &str, key: &str, request: RequestBuilder) -> Result<Option<Response>> {
        let response = request.send().await?;
        let status = response.status();
        self.log.push(format!("{what} {key:?}: {status}"));
        if status.is_success() {
            self.counts.made += 1;
            return Ok(Some(response));
        }
        self.counts.refused += 1;
        let collides =
            |other: &String| is_nested(key, other) || other.contains(".versions") || key.ends_with(".uploads");
        let is_documented = match status {
            StatusCode::CONFLICT => self.touched.iter().any(collides),
            StatusCode::NOT_IMPLEMENTED if key == ".uploads" => what != "delete",
            StatusCode::NOT_IMPLEMENTED if self.versioning == Some("Enabled") => {
                let current = self.model.0.get(key).map(|versions| &versions[0]);
                current.is_some_and(|it| it.id == NULL && it.object.is_none())
            }
            StatusCode::NOT_IMPLEMENTED => {
                what != "put" && !what.starts_with("delete") && self.versioning == Some("Suspended")
            }
            _ => false,
        };
        ensure!(is_documented, "{}", response.text().await?);
        Ok(None)
    }

    async fn store(&mut self, what: &str, key: &str, body: Vec<u8>, request: RequestBuilder) -> Result<()> {
        let begun = Clock.now();
        if let Some(response) = self.send(what, key, request).await? {
            let took = Clock.now().since(begun);
            self.record(key, version_id(&response), body).await?;
            if took > REPEATED_AFTER && self.versioning == Some("Enabled") {
                let content = self.model.current(key).map(|(body, etag)| (etag.clone(), body.len()));
                self.slow_uploads.push((key.to_owned(), content));
                // An abandoned attempt takes about as long again.
                sleep(took).await;
                self.delete_duplicates().await?;
            }
        }
        Ok(())
    }

    /// The router repeats a slow upload, which can leave a second version with the same content.
    async fn delete_duplicates(&mut self) -> Result<()> {
        for (key, content) in &self.slow_uploads {
            let request = Request {
                operation: Operation::Versions,
                prefix: key.clone(),
                ..Request::default()
            };
            let lines = request.pages(self.client).await?.into_iter().flatten();
            let same = lines.filter(|line| line.name == *key && line.content == *content);
            for (id, _) in same.filter_map(|line| line.version) {
                if id != NULL && !self.acknowledged.contains(&id) {
                    self.log.push(format!("delete the duplicate {id}"));
                    self.client.delete_version(key, &id).await?;
                }
            }
        }
        Ok(())
    }

    /// Takes the `ETag` from a read, because that of a copy or a multipart upload is the server's choice.
    async fn record(&mut self, key: &str, id: String, body: Vec<u8>) -> Result<()> {
        ensure!(
            (id != NULL) == (self.versioning == Some("Enabled") && !key.ends_with('/')),
            "version {id}"
        );
        let head = self.client.send(Method::HEAD, key).await?.error_for_status()?;
        let etag = head.headers().get("etag").context("no ETag")?.to_str()?.to_owned();
        let object = Some((body, etag));
        self.acknowledged.insert(id.clone());
        self.model.add(key, Version { id, object });
        Ok(())
    }

    async fn copy(&mut self, key: &str) -> Result<()> {
        let sources = self.model.0.keys().filter(|it| *it != key && !it.ends_with('/'));
        let sources = sources.filter_map(|source| Some((source.clone(), self.model.current(source)?.0.clone())));
        let Some((source, body)) = sources.choose(&mut self.rng) else {
            return Ok(());
        };
        let encoded = percent_encoding::utf8_percent_encode(&source, percent_encoding::NON_ALPHANUMERIC);
        let request = self.client.copy(&encoded.to_string(), key);
        self.store(&format!("copy {source:?} to"), key, body, request).await
    }

    async fn upload_in_one_part(&mut self, key: &str, body: Vec<u8>) -> Result<()> {
        let begin = self.client.call(Method::POST, key, &[("uploads", "")], &[])?;
        let Some(response) = self.send("multipart", key, begin).await? else {
            return Ok(());
        };
        let xml = response.text().await?;
        let id = xml.split("<UploadId>").nth(1).and_then(|rest| rest.split('<').next());
        let id = id.context("no upload id")?;
        let etag = self.client.put_part(key, id, 1, body.clone()).await?;
        // Some uploads stay incomplete, and must not be listed.
        if self.rng.random_bool(0.3) {
            return Ok(());
        }
        let parts = format!(
            "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
        );
        let complete = self.client.call(Method::POST, key, &[("uploadId", id)], &[])?;
        self.store("complete", key, body, complete.body(parts)).await
    }

    async fn delete(&mut self, key: &str) -> Result<()> {
        if self.shares_entry(key) || self.keeps_null_marker(key) {
            return Ok(());
        }
        let Some(response) = self
            .send("delete", key, self.client.request(Method::DELETE, key))
            .await?
        else {
            return Ok(());
        };
        // A key that cannot exist gets no delete marker, and from SeaweedFS 4.41 on, neither does a directory marker.
        let has_marker = response.headers().contains_key("x-amz-delete-marker");
        ensure!(has_marker == self.versioning.is_some() || key.ends_with('/') || !self.model.0.contains_key(key));
        if self.versioning != Some("Enabled") || !has_marker {
            self.model.remove(key, NULL);
        }
        if has_marker {
            let id = version_id(&response);
            self.model.add(key, Version { id, object: None });
        }
        Ok(())
    }

    /// Whether the key's null version would be stored in the entry of the directory marker `KEY/` (docs/s3-router.md).
    fn shares_entry(&self, key: &str) -> bool {
        self.versioning != Some("Enabled") && self.model.0.contains_key(&format!("{key}/"))
    }

    /// Whether a deletion would leave a directory marker behind as an older version, because versioning is suspended and
    /// the directory may have entries (docs/s3-router.md).
    fn keeps_null_marker(&self, key: &str) -> bool {
        let versions = self.model.0.get(key).map_or(&[][..], Vec::as_slice);
        let has_marker = key.ends_with('/') && versions.iter().any(|it| it.object.is_some());
        let has_entries = versions.len() > 1 || self.touched.iter().any(|it| it != key && it.starts_with(key));
        self.versioning == Some("Suspended") && has_marker && has_entries
    }

    /// Deletes a version by its id. The current one is deleted only where SeaweedFS 4.18 chooses the same successor as
    /// Amazon S3, and a null delete marker never, because 4.53 keeps it (docs/s3-router.md).
    async fn delete_version(&mut self) -> Result<()> {
        let has_clear_successor = |versions: &[Version]| match &versions[1..] {
            [] => true,
            [next] if next.id == NULL => next.object.is_some(),
            [next, ..] if next.object.is_some() => next.id != NULL && versions[0].id != NULL,
            _ => false,
        };
        let keys = self.model.0.iter().filter(|(key, _)| !key.ends_with('/'));
        let versions = keys.flat_map(|(key, versions)| {
            let skipped = usize::from(!has_clear_successor(versions));
            versions
                .iter()
                .skip(skipped)
                .filter(|it| it.id != NULL || it.object.is_some())
                .map(move |it| (key.clone(), it.id.clone()))
        });
        let Some((key, id)) = versions.choose(&mut self.rng).filter(|_| self.versioning.is_some()) else {
            return Ok(());
        };
        let request = self.client.call(Method::DELETE, &key, &[("versionId", &id)], &[])?;
        if self
            .send(&format!("delete version {id} of"), &key, request)
            .await?
            .is_some()
        {
            self.model.remove(&key, &id);
        }
        Ok(())
    }

    async fn compare_reads(&self) -> Result<()> {
        for key in &self.touched {
            let expected = self.model.current(key).map(|(body, _)| body.clone());
            // SeaweedFS answers a read of `d/` for any directory, and one of `d` for the marker `d/`.
            if expected.is_some() || !(key.ends_with('/') || self.model.0.contains_key(&format!("{key}/"))) {
                let found = read(self.client.request(Method::GET, key)).await.context(key.clone())?;
                ensure!(found == expected, "{key:?}: found {found:?}, expected {expected:?}");
            }
            let versions = self.model.0.get(key).filter(|_| self.versioning.is_some());
            for Version { id, object } in versions.into_iter().flatten() {
                let Some((body, _)) = object else { continue };
                let found = read(self.client.call(Method::GET, key, &[("versionId", id)], &[])?).await?;
                ensure!(found.as_ref() == Some(body), "version {id} of {key:?}: {found:?}");
            }
        }
        Ok(())
    }

    fn random_key(&mut self) -> String {
        if self.rng.random_bool(0.4)
            && let Some(key) = self.touched.iter().choose(&mut self.rng)
        {
            return key.clone();
        }
        let depth = self.rng.random_range(1..4);
        let names = (0..depth).map(|_| self.names[self.rng.random_range(0..self.names.len())]);
        let key = Vec::from_iter(names).join("/");
        if self.rng.random_bool(0.08) { key + "/" } else { key }
    }

    fn random_text(&mut self) -> String {
        if self.rng.random_bool(0.4) {
            return String::new();
        }
        let (key, length) = (self.random_key(), self.rng.random_range(0..16));
        key.chars().take(length).collect::<String>() + TAILS[self.rng.random_range(0..TAILS.len())]
    }

    fn random_request(&mut self) -> Request {
        let mut request = Request {
            operation: [Operation::V1, Operation::V2, Operation::Versions][self.rng.random_range(0..3)],
            prefix: self.random_text(),
            delimiter: DELIMITERS[self.rng.random_range(0..DELIMITERS.len())].to_owned(),
            marker: self.random_text(),
            version_id_marker: String::new(),
            max_keys: Some(self.rng.random_range(1..=6)).filter(|count| *count <= 5),
            is_encoded: self.rng.random(),
        };
        if request.operation == Operation::Versions
            && self.rng.random_bool(0.3)
            && let Some((key, versions)) = self.model.0.iter().choose(&mut self.rng)
        {
            request.marker.clone_from(key);
            let version = &versions[self.rng.random_range(0..versions.len())];
            request.version_id_marker.clone_from(&version.id);
        }
        request
    }
}

/// Whether one key is a directory of the other.
fn is_nested(key: &str, other: &str) -> bool {
    key.starts_with(&format!("{other}/")) || other.starts_with(&format!("{key}/"))
}

fn version_id(response: &Response) -> String {
    let id = response.headers().get("x-amz-version-id");
    id.and_then(|id| id.to_str().ok()).unwrap_or(NULL).to_owned()
}

async fn read(request: RequestBuilder) -> Result<Option<Vec<u8>>> {
    let response = request.send().await?;
    if response.status() == StatusCode::NOT_FOUND {
        return Ok(None);
    }
    Ok(Some(response.error_for_status()?.bytes().await?.to_vec()))
}
