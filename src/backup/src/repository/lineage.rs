//! The directory of one incarnation of a tier. All paths here are relative to it.

use std::sync::Arc;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use quorate_model::UnixMillis;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::entry::Inspect;
use super::store::{Store, to_json};
use super::{Entry, Repository};
use crate::Result;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// The content of `lineage.json`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Origin {
    pub(super) id: String,
    pub(super) tier: String,
    pub(super) created: UnixMillis,
}

/// The backups of one incarnation of a tier. A restored tier starts a new lineage, so their histories never mix.
#[derive(Debug, Clone)]
pub struct Lineage {
    repository: Repository,
    directory: Arc<str>,
    origin: Arc<Origin>,
    /// Set in the backup worker.
    pub(super) claim: Option<super::fence::Claim>,
}

impl Lineage {
    pub(super) fn new(repository: &Repository, directory: String, origin: Origin) -> Self {
        Self {
            repository: repository.clone(),
            directory: directory.into(),
            origin: Arc::new(origin),
            claim: None,
        }
    }

    /// Its name in the repository.
    pub fn id(&self) -> &str {
        &self.origin.id
    }

    /// The name of the tier.
    pub fn tier(&self) -> &str {
        &self.origin.tier
    }

    /// When the tier first used the repository.
    pub fn created(&self) -> UnixMillis {
        self.origin.created
    }

    /// The repository that contains it.
    pub fn repository(&self) -> &Repository {
        &self.repository
    }

    /// Creates or replaces a small unencrypted record, such as the result of the last drill.
    pub async fn put_record<T: Serialize + Sync>(&self, name: &str, value: &T) -> Result<()> {
        self.put_json(&record_path(name), value).await
    }

    /// Reads a record, if it exists.
    pub async fn record<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        self.get_json(&record_path(name)).await
    }

    /// Deletes a record, if it exists.
    pub async fn remove_record(&self, name: &str) -> Result<()> {
        self.remove(&record_path(name)).await
    }

    pub(super) fn store(&self) -> &Store {
        self.repository.store()
    }

    /// The path from the root of the repository.
    pub(crate) fn path(&self, path: &str) -> String {
        format!("{}/{path}", self.directory)
    }

    pub(crate) async fn put_json<T: Serialize + Sync>(&self, path: &str, value: &T) -> Result<()> {
        self.confirm_claim().await?;
        self.store().put(&self.path(path), to_json(value)?).await
    }

    pub(crate) async fn get_json<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        self.store().get_json(&self.path(path)).await
    }

    pub(crate) async fn size(&self, path: &str) -> Result<Option<u64>> {
        self.store().size(&self.path(path)).await
    }

    pub(crate) async fn remove(&self, path: &str) -> Result<()> {
        self.confirm_claim().await?;
        self.store().remove(&self.path(path)).await
    }

    /// What `select` keeps of the files in `directory`, in arbitrary order.
    pub(crate) async fn files<T: Send + 'static>(
        &self,
        directory: &str,
        select: impl Fn(Entry) -> Option<T> + Send + 'static,
    ) -> Result<Vec<T>> {
        self.files_inspecting(directory, |_: &str| true, select).await
    }

    /// Like [`Lineage::files`], for a directory that may be large.
    pub(crate) async fn files_inspecting<T: Send + 'static>(
        &self,
        directory: &str,
        inspect: impl Inspect,
        select: impl Fn(Entry) -> Option<T> + Send + 'static,
    ) -> Result<Vec<T>> {
        let select = move |entry: Entry| if entry.is_directory { None } else { select(entry) };
        self.store()
            .list(&self.path(&format!("{directory}/")), inspect, select)
            .await
    }

    /// The names of the subdirectories of `directory`.
    pub(crate) async fn directories(&self, directory: &str) -> Result<Vec<String>> {
        let select = |entry: Entry| entry.is_directory.then_some(entry.name);
        self.store()
            .list(&self.path(&format!("{directory}/")), |_: &str| true, select)
            .await
    }

    /// Aborts the unfinished S3 uploads in `directory`: all, or those that started `before` a time.
    pub(crate) async fn abort_uploads(&self, directory: &str, before: Option<UnixMillis>) -> Result<()> {
        let Store::S3 { client, bucket, prefix } = self.store() else {
            return Ok(());
        };
        self.confirm_claim().await?;
        Box::pin(client.abort_uploads(bucket, &format!("{prefix}{}/", self.path(directory)), before)).await
    }
}

fn record_path(name: &str) -> String {
    format!("records/{}.json", escape(name))
}

/// Turns any name into one path component that does not start with a dot.
pub(super) fn escape(name: &str) -> String {
    let escaped = utf8_percent_encode(name, ESCAPED).to_string();
    if escaped.starts_with('.') {
        escaped.replacen('.', "%2E", 1)
    } else {
        escaped
    }
}

pub(super) fn unescape(name: &str) -> String {
    percent_decode_str(name).decode_utf8_lossy().into_owned()
}
