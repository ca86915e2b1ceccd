//! Takes an incremental snapshot of all buckets.
//!
//! SeaweedFS's listings omit keys and still claim to be complete, and show no change of tags or metadata. So the keys
//! come from the metadata store first, where an unchanged entry also spares all requests for its object.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use quorate_model::seaweedfs::PolicyFile;
use serde::{Deserialize, Serialize};

use super::batch::Batch;
use super::content::ContentSet;
use super::filers::Filers;
use super::inventory::Inventory;
use super::key_set::KeySet;
use super::listing::{self, Bucket, Object};
use super::walk::{self, StoredKey};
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
    /// Whether the keys were checked against the metadata store. Otherwise objects may be missing without a trace.
    #[serde(default)]
    pub is_checked: bool,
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
    scratch_dir: &Path,
    progress: &Progress,
) -> Result<Manifest> {
    progress.step("listing the objects in the repository");
    let previous = async {
        let manifest = lineage.latest(Kind::Seaweedfs, cluster, None).await.ok()?;
        let buckets = listing::buckets(lineage, &manifest).await.ok()?;
        Some((manifest, buckets))
    };
    let copier = Copier {
        previous: Box::pin(previous).await,
        stored: progress.run(ContentSet::stored(lineage)).await?,
        lineage,
        cluster,
        client: gateway.client(),
        filers: gateway.filers(),
        scratch_dir,
        progress,
    };
    let mut manifest = lineage.draft(Kind::Seaweedfs, cluster);
    let snapshot = async {
        let mut details = Details {
            is_checked: gateway.filers().is_some(),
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
    /// The newest snapshot with its buckets, if it can be read.
    previous: Option<(Manifest, BTreeMap<String, Bucket>)>,
    lineage: &'a Lineage,
    cluster: &'a str,
    client: &'a Client,
    filers: Option<&'a Filers>,
    scratch_dir: &'a Path,
    progress: &'a Progress,
}

enum Copied {
    Saved {
        object: Object,
        is_new: bool,
    },
    /// The gateway does not find it.
    Gone,
    Unreadable {
        key: String,
        error: Error,
    },
}

impl Copied {
    fn key(&self) -> Option<&str> {
        match self {
            Self::Saved { object, .. } => Some(&object.key),
            Self::Unreadable { key, .. } => Some(key),
            Self::Gone => None,
        }
    }
}

/// The part of a bucket that has been copied.
struct BucketCopy<'a> {
    name: &'a str,
    manifest: &'a mut Manifest,
    details: &'a mut Details,
    /// The keys that are saved or unreadable.
    settled: KeySet,
    summary: BucketSummary,
    /// The objects that are on no page yet.
    objects: Vec<Object>,
    bucket: Bucket,
}

impl BucketCopy<'_> {
    /// Removes the keys that are settled or repeated.
    async fn unsettled(&self, mut keys: Vec<StoredKey>) -> Result<Vec<StoredKey>> {
        keys.sort_by(|a, b| (&a.key, a.is_deleted).cmp(&(&b.key, b.is_deleted)));
        keys.dedup_by(|a, b| a.key == b.key);
        let names = Vec::from_iter(keys.iter().map(|it| it.key.as_str()));
        let settled = self.settled.contains(&names).await?;
        let keys = keys.into_iter().zip(settled);
        Ok(keys
            .filter_map(|(key, is_settled)| (!is_settled).then_some(key))
            .collect())
    }

    async fn record(&mut self, lineage: &Lineage, results: Vec<Copied>) -> Result<()> {
        let keys = Vec::from_iter(results.iter().filter_map(Copied::key));
        self.settled.insert(&keys).await?;
        for copied in results {
            match copied {
                Copied::Saved { object, is_new } => {
                    self.summary.objects += 1;
                    self.summary.bytes += object.head.bytes;
                    if is_new {
                        self.details.copied_objects += 1;
                        self.details.copied_bytes += object.head.bytes;
                    }
                    self.objects.push(object);
                }
                Copied::Unreadable { key, error } => {
                    tracing::warn!(bucket = self.name, key, %error, "the snapshot omits an unreadable object");
                    self.bucket.unreadable.push(key);
                }
                Copied::Gone => {}
            }
        }
        if self.details.unreadable_objects + self.bucket.unreadable.len() as u64 > UNREADABLE_MAX {
            return Err(Error::failed(format!(
                "more than {UNREADABLE_MAX} objects are unreadable. See the worker's log and `quorate storage check`"
            )));
        }
        if self.objects.len() >= PAGE_OBJECTS {
            self.close_page(lineage).await?;
        }
        Ok(())
    }

    async fn close_page(&mut self, lineage: &Lineage) -> Result<()> {
        let page = format!("objects-{:06}.json", self.manifest.files.len());
        listing::write(lineage, self.manifest, &page, &self.objects).await?;
        self.bucket.pages.push(page);
        self.objects.clear();
        Ok(())
    }

    async fn finish(mut self, lineage: &Lineage) -> Result<Bucket> {
        if !self.objects.is_empty() {
            self.close_page(lineage).await?;
        }
        self.details.buckets.insert(self.name.to_owned(), self.summary);
        self.details.unreadable_objects += self.bucket.unreadable.len() as u64;
        Ok(self.bucket)
    }
}

impl Copier<'_> {
    async fn bucket(&self, name: &str, manifest: &mut Manifest, details: &mut Details) -> Result<Bucket> {
        let mut copy = BucketCopy {
            name,
            manifest,
            details,
            settled: KeySet::new(self.scratch_dir)?,
            summary: BucketSummary::default(),
            objects: Vec::new(),
            bucket: Bucket {
                settings: settings::read(self.client, name).await?,
                ..Bucket::default()
            },
        };
        if let Some(filers) = self.filers {
            let mut inventory = Box::pin(Inventory::read(filers, name, self.scratch_dir)).await?;
            Box::pin(self.keep_unchanged(&inventory, &mut copy)).await?;
            Box::pin(self.copy_stored(filers, &mut inventory, &mut copy)).await?;
        }
        Box::pin(self.copy_listed(&mut copy)).await?;
        copy.finish(self.lineage).await
    }

    async fn copy_listed(&self, copy: &mut BucketCopy<'_>) -> Result<()> {
        let mut token = None;
        loop {
            let listed = self.client.list(copy.name, None, token).await?;
            let keys = Vec::from_iter(listed.objects.into_iter().map(|object| StoredKey {
                key: object.key,
                bytes: object.bytes,
                is_deleted: false,
                fingerprint: None,
            }));
            let mut batch = Batch::new();
            for StoredKey { key, bytes, .. } in copy.unsettled(keys).await? {
                batch.push(bytes, Box::pin(self.object(copy.name, key))).await?;
            }
            copy.record(self.lineage, batch.finish().await?).await?;
            token = listed.next;
            if token.is_none() {
                return Ok(());
            }
        }
    }

    /// Takes over the objects of the previous snapshot that have not changed. What cannot be read there is copied again.
    async fn keep_unchanged(&self, inventory: &Inventory, copy: &mut BucketCopy<'_>) -> Result<()> {
        let Some((manifest, buckets)) = &self.previous else {
            return Ok(());
        };
        for page in buckets.get(copy.name).iter().flat_map(|bucket| &bucket.pages) {
            let mut objects = listing::page(self.lineage, manifest, page).await.unwrap_or_default();
            objects.retain(|object| self.stored.contains(&object.content));
            let unchanged = inventory.unchanged(objects).await?;
            self.progress.add(unchanged.iter().map(|it| it.head.bytes).sum());
            let saved = unchanged
                .into_iter()
                .map(|object| Copied::Saved { object, is_new: false });
            copy.record(self.lineage, saved.collect()).await?;
        }
        Ok(())
    }

    /// Copies the other keys that the metadata store has.
    async fn copy_stored(&self, filers: &Filers, inventory: &mut Inventory, copy: &mut BucketCopy<'_>) -> Result<()> {
        while let Some(keys) = inventory.next().await? {
            let mut batch = Batch::new();
            for stored in copy.unsettled(keys).await? {
                batch
                    .push(stored.bytes, Box::pin(self.recheck(filers, copy.name, stored)))
                    .await?;
            }
            copy.record(self.lineage, batch.finish().await?).await?;
        }
        Ok(())
    }

    /// A gateway also answers 404 when its own lookup fails, so an absence counts only if the store agrees.
    async fn recheck(&self, filers: &Filers, bucket: &str, stored: StoredKey) -> Result<Copied> {
        let (key, mut first) = (stored.key, None);
        for attempt in 1..=ATTEMPTS {
            let mut copied = self.object(bucket, key.clone()).await?;
            if let Copied::Saved { object, .. } = &mut copied {
                object.fingerprint.clone_from(&stored.fingerprint);
            }
            if !matches!(copied, Copied::Gone) || stored.is_deleted {
                return Ok(copied);
            }
            // A key that is deleted or replaced during the run need not be in the snapshot.
            match walk::current(filers, bucket, &key).await? {
                Some(entry) if first.as_ref().is_none_or(|first| *first == entry) => first = Some(entry),
                _ => return Ok(Copied::Gone),
            }
            if attempt < ATTEMPTS {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
        let error = Error::failed("the metadata store has it, but the gateway does not find it");
        Ok(Copied::Unreadable { key, error })
    }

    async fn object(&self, bucket: &str, key: String) -> Result<Copied> {
        let mut attempt = 1;
        loop {
            match Box::pin(self.attempt(bucket, &key)).await {
                Ok(copied) => return Ok(copied),
                Err(error) if attempt == ATTEMPTS && error.kind() == ErrorKind::Unreadable => {
                    // If the gateway is down, the object is not at fault.
                    self.client.list(bucket, Some(&key), None).await?;
                    return Ok(Copied::Unreadable { key, error });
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
                // Only the store can tell a concurrent deletion from lost content.
                return match self.filers {
                    Some(_) => Ok(Copied::Gone),
                    None => Err(Error::failed("it has metadata but no content").unreadable()),
                };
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
                fingerprint: None,
            },
            is_new,
        })
    }
}
