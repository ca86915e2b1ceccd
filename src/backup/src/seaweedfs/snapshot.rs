//! Takes an incremental snapshot of all buckets.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::seaweedfs::PolicyFile;
use serde::{Deserialize, Serialize};

use super::batch::Batch;
use super::content::ContentSet;
use super::listing::{self, Bucket, Object};
use super::{Gateway, content, settings};
use crate::repository::{Kind, Lineage, Manifest};
use crate::s3::Client;
use crate::{Context as _, Error, ErrorKind, Progress, Result, now};

/// A page is closed at this size, which takes a few MiB of memory.
const PAGE_OBJECTS: usize = 4000;
/// A further attempt can reach an intact replica, or an object that has stopped changing.
const ATTEMPTS: usize = 3;
/// More unreadable objects than this indicate an outage, and fail the snapshot.
const UNREADABLE_MAX: u64 = 10_000;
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
    /// The number of objects that the tier could not deliver, and that the snapshot lacks.
    #[serde(default)]
    pub unreadable_objects: u64,
    /// The cluster's storage policies.
    pub policies: PolicyFile,
}

/// The number of objects that a snapshot of any engine lacks.
pub(crate) fn unreadable_objects(manifest: &Manifest) -> u64 {
    manifest
        .details::<Details>()
        .map_or(0, |details| details.unreadable_objects)
}

/// Takes and commits a snapshot, which lists the unreadable objects. A repeated run reuses what was copied.
pub async fn backup(
    lineage: &Lineage,
    cluster: &str,
    gateway: &Gateway,
    policies: &PolicyFile,
    progress: &Progress,
) -> Result<Manifest> {
    progress.step("listing the objects in the repository");
    let copier = Copier {
        stored: progress.run(ContentSet::stored(lineage)).await?,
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
    stored: ContentSet,
    lineage: &'a Lineage,
    cluster: &'a str,
    client: &'a Client,
    progress: &'a Progress,
}

enum Copied {
    Saved {
        object: Object,
        is_new: bool,
    },
    /// It was deleted after it was listed.
    Gone,
    Unreadable {
        key: String,
    },
}

impl Copier<'_> {
    async fn bucket(&self, name: &str, manifest: &mut Manifest, details: &mut Details) -> Result<Bucket> {
        let settings = settings::read(self.client, name).await?;
        let (mut summary, mut pages, mut objects, mut token) = (BucketSummary::default(), Vec::new(), Vec::new(), None);
        let mut unreadable = Vec::new();
        loop {
            let listed = self.client.list(name, None, token).await?;
            let mut batch = Batch::new();
            for object in listed.objects {
                batch
                    .push(object.bytes, Box::pin(self.object(name, object.key)))
                    .await?;
            }
            for copied in batch.finish().await? {
                match copied {
                    Copied::Saved { object, is_new } => {
                        summary.objects += 1;
                        summary.bytes += object.head.bytes;
                        if is_new {
                            details.copied_objects += 1;
                            details.copied_bytes += object.head.bytes;
                        }
                        objects.push(object);
                    }
                    Copied::Unreadable { key } => unreadable.push(key),
                    Copied::Gone => {}
                }
            }
            if details.unreadable_objects + unreadable.len() as u64 > UNREADABLE_MAX {
                return Err(Error::failed(format!(
                    "more than {UNREADABLE_MAX} objects are unreadable. See the worker's log and `quorate storage check`"
                )));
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
                details.unreadable_objects += unreadable.len() as u64;
                return Ok(Bucket {
                    settings,
                    pages,
                    unreadable,
                });
            }
        }
    }

    async fn object(&self, bucket: &str, key: String) -> Result<Copied> {
        let mut attempt = 1;
        loop {
            match Box::pin(self.attempt(bucket, &key)).await {
                Ok(copied) => return Ok(copied),
                Err(error) if attempt == ATTEMPTS && error.kind() == ErrorKind::Unreadable => {
                    // If the gateway is down, the object is not at fault.
                    self.client.list(bucket, Some(&key), None).await?;
                    tracing::warn!(bucket, key, %error, "the snapshot omits an unreadable object");
                    return Ok(Copied::Unreadable { key });
                }
                Err(error) if attempt == ATTEMPTS => {
                    return Err(error).context(format!("cannot back up {key:?} in bucket {bucket}"));
                }
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
            attempt += 1;
        }
    }

    async fn attempt(&self, bucket: &str, key: &str) -> Result<Copied> {
        // Metadata and tags can change without a trace in the listing.
        let Some(mut head) = self.client.head(bucket, key).await.map_err(Error::unreadable)? else {
            return Ok(Copied::Gone);
        };
        let mut id = content::id(self.cluster, bucket, key, &head);
        let is_new = !self.stored.contains(&id);
        if is_new {
            let Some(download) = self.client.get(bucket, key).await.map_err(Error::unreadable)? else {
                return Err(Error::failed("it has metadata but no content").unreadable());
            };
            // The object may have been replaced since the HEAD request.
            head = download.head.clone();
            id = content::id(self.cluster, bucket, key, &head);
            content::save(self.lineage, &id, download, self.progress).await?;
        } else {
            self.progress.add(head.bytes);
        }
        let tags = if head.has_tags {
            self.client.tags(bucket, key).await.map_err(Error::unreadable)?
        } else {
            BTreeMap::new()
        };
        Ok(Copied::Saved {
            object: Object {
                key: key.to_owned(),
                content: id,
                head,
                tags,
            },
            is_new,
        })
    }
}
