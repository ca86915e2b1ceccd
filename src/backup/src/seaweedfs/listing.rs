//! The files of a SeaweedFS snapshot: `buckets.json`, and the objects of each bucket in pages that fit in memory.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::settings::Settings;
use crate::repository::{Lineage, Manifest};
use crate::s3::Head;
use crate::{Context as _, Error, Progress, Result};

pub(super) const BUCKETS: &str = "buckets.json";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Bucket {
    pub(super) settings: Settings,
    /// The names of the snapshot's files that list its objects.
    pub(crate) pages: Vec<String>,
    /// The keys of the objects that could not be saved.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) unreadable: Vec<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Object {
    pub(crate) key: String,
    /// The id of its content.
    pub(crate) content: String,
    pub(super) head: Head,
    pub(super) tags: BTreeMap<String, String>,
    /// Of its entry in the metadata store, read before the fields above.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) fingerprint: Option<String>,
}

pub(crate) async fn buckets(lineage: &Lineage, manifest: &Manifest) -> Result<BTreeMap<String, Bucket>> {
    read(lineage, manifest, BUCKETS).await
}

pub(crate) async fn page(lineage: &Lineage, manifest: &Manifest, name: &str) -> Result<Vec<Object>> {
    read(lineage, manifest, name).await
}

/// Names the first objects that a snapshot lacks, if it lacks any.
pub(crate) fn omissions<'a>(buckets: impl IntoIterator<Item = (&'a String, &'a Bucket)>) -> Option<String> {
    let mut names = Vec::new();
    for (name, bucket) in buckets {
        names.extend(bucket.unreadable.iter().map(|key| format!("{key:?} in bucket {name}")));
    }
    (!names.is_empty()).then(|| quorate_copy::sample(&names))
}

async fn read<T: DeserializeOwned>(lineage: &Lineage, manifest: &Manifest, name: &str) -> Result<T> {
    serde_json::from_slice(&lineage.read_bytes(manifest.file(name)?).await?)
        .map_err(|error| Error::damaged(format!("{name} of backup {} is damaged: {error}", manifest.id)))
}

pub(super) async fn write(
    lineage: &Lineage,
    manifest: &mut Manifest,
    name: &str,
    value: &(impl Serialize + Sync),
) -> Result<()> {
    let json = serde_json::to_vec(value).context("cannot encode the list of objects")?;
    lineage
        .put(manifest, name, json.as_slice(), &Progress::default())
        .await
        .map(drop)
}
