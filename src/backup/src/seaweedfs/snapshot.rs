//! Takes an incremental snapshot of all buckets.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::seaweedfs::PolicyFile;
use serde::{Deserialize, Serialize};

use super::batch::Batch;
use super::listing::{self, Bucket, Object};
use super::{Gateway, content, settings};
use crate::repository::{Kind, Lineage, Manifest};
use crate::s3::Client;
use crate::{Error, Progress, Result, now};

/// A page is closed at this size, which takes a few MiB of memory.
const PAGE_OBJECTS: usize = 4000;
/// A further attempt can reach an intact replica, or an object that has stopped changing.
const ATTEMPTS: usize = 3;
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The size of a bucket in a snapshot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketSummary {
    /// The number of objects.
    pub objects: u64,
    /// Their size.
    pub bytes: u64,
}

/// The details in the manifest of a SeaweedFS snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    /// All buckets by name.
    pub buckets: BTreeMap<String, BucketSummary>,
    /// The number of objects that the repository did not have yet.
    pub copied_objects: u64,
    /// Their size.
    pub copied_bytes: u64,
    /// The cluster's storage policies.
    pub policies: PolicyFile,
}

/// Takes and commits a snapshot. It fails if any object is unreadable; a repeated run reuses what was copied.
pub async fn backup(
    lineage: &Lineage,
    cluster: &str,
    gateway: &Gateway,
    policies: &PolicyFile,
    progress: &Progress,
) -> Result<Manifest> {
    let copier = Copier {
        lineage,
        cluster,
        client: gateway.client(),
        progress,
    };
    let mut manifest = lineage.draft(Kind::Seaweedfs, cluster);
    let snapshot = async {
        let mut details = Details {
            policies: policies.clone(),
            ..Details::default()
        };
        let mut buckets = BTreeMap::new();
        progress.step(format!(
            "waiting for a filer of SeaweedFS cluster {cluster} to list the buckets"
        ));
        for name in gateway.buckets().await? {
            progress.step(format!("copying bucket {name}"));
            match copier.bucket(&name, &mut manifest, &mut details).await {
                Ok(bucket) => {
                    buckets.insert(name, bucket);
                }
                // A bucket may be deleted during the backup.
                Err(_) if gateway.buckets().await.is_ok_and(|names| !names.contains(&name)) => {}
                Err(error) => return Err(error),
            }
        }
        listing::write(lineage, &mut manifest, listing::BUCKETS, &buckets).await?;
        manifest.set_details(&details)?;
        // The end, not the start: a restore to a time must not contain later changes.
        manifest.time = now();
        lineage.commit(&manifest).await
    };
    progress.run(snapshot).await?;
    Ok(manifest)
}

struct Copier<'a> {
    lineage: &'a Lineage,
    cluster: &'a str,
    client: &'a Client,
    progress: &'a Progress,
}

struct Saved {
    object: Object,
    is_new: bool,
}

impl Copier<'_> {
    async fn bucket(&self, name: &str, manifest: &mut Manifest, details: &mut Details) -> Result<Bucket> {
        let settings = settings::read(self.client, name).await?;
        let (mut summary, mut pages, mut objects, mut token) = (BucketSummary::default(), Vec::new(), Vec::new(), None);
        loop {
            let listed = self.client.list(name, None, token).await?;
            let mut batch = Batch::new();
            for object in listed.objects {
                batch
                    .push(object.bytes, Box::pin(self.object(name, object.key)))
                    .await?;
            }
            for Saved { object, is_new } in batch.finish().await?.into_iter().flatten() {
                summary.objects += 1;
                summary.bytes += object.head.bytes;
                if is_new {
                    details.copied_objects += 1;
                    details.copied_bytes += object.head.bytes;
                }
                objects.push(object);
            }
            token = listed.next;
            if objects.len() >= PAGE_OBJECTS || (token.is_none() && !objects.is_empty()) {
                let page = format!("objects-{:06}.json", manifest.files.len());
                listing::write(self.lineage, manifest, &page, &objects).await?;
                pages.push(page);
                objects.clear();
            }
            if token.is_none() {
                details.buckets.insert(name.to_owned(), summary);
                return Ok(Bucket { settings, pages });
            }
        }
    }

    /// None if the object was deleted after it was listed.
    async fn object(&self, bucket: &str, key: String) -> Result<Option<Saved>> {
        let mut attempt = 1;
        loop {
            match Box::pin(self.attempt(bucket, &key)).await {
                Ok(saved) => return Ok(saved),
                Err(error) if attempt == ATTEMPTS => {
                    return Err(Error::failed(format!(
                        "cannot back up {key:?} in bucket {bucket}: {error}. If the object is damaged, run \
                         `quorate storage repair --scrub`, or replace or delete it"
                    )));
                }
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
            attempt += 1;
        }
    }

    async fn attempt(&self, bucket: &str, key: &str) -> Result<Option<Saved>> {
        // Metadata and tags can change without a trace in the listing.
        let Some(mut head) = self.client.head(bucket, key).await? else {
            return Ok(None);
        };
        let mut id = content::id(self.cluster, bucket, key, &head);
        let is_new = !content::exists(self.lineage, &id).await?;
        if is_new {
            let Some(download) = self.client.get(bucket, key).await? else {
                return Err(Error::failed("it has metadata but no content"));
            };
            // The object may have been replaced since the HEAD request.
            head = download.head.clone();
            id = content::id(self.cluster, bucket, key, &head);
            content::save(self.lineage, &id, download, self.progress).await?;
        } else {
            self.progress.add(head.bytes);
        }
        let tags = if head.has_tags {
            self.client.tags(bucket, key).await?
        } else {
            BTreeMap::new()
        };
        Ok(Some(Saved {
            object: Object {
                key: key.to_owned(),
                content: id,
                head,
                tags,
            },
            is_new,
        }))
    }
}
