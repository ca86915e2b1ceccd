//! Restores buckets by PUT. A first pass checks the backup and the target, and a second one writes.

use std::fmt;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_model::UnixMillis;
use serde::{Deserialize, Serialize};

use super::batch::Batch;
use super::content::{self, Content};
use super::listing::{self, Bucket, Object};
use super::{Gateway, settings};
use crate::repository::{Lineage, Manifest};
use crate::s3::{Client, Headers};
use crate::{Context as _, Error, Progress, Result, rfc3339};

/// What to restore.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Restore {
    /// One bucket, or else all.
    pub bucket: Option<String>,
    /// Another name for that bucket.
    pub rename: Option<String>,
    /// Replaces objects and settings that differ from the backup.
    pub overwrite: bool,
    /// Only checks and counts.
    pub dry_run: bool,
}

/// What [`restore`] did, or would do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restored {
    /// The time of the snapshot.
    pub time: UnixMillis,
    /// The target buckets.
    pub buckets: Vec<String>,
    /// The number of objects written.
    pub objects: u64,
    /// Their size.
    pub bytes: u64,
    /// The number of objects that already had the right content.
    pub unchanged: u64,
    /// The number of written objects that replaced another.
    pub overwritten: u64,
    /// The number of bucket settings that differ from the backup and were left as they are.
    pub settings_kept: u64,
    /// The objects that were unreadable when the snapshot was taken.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub omitted: Option<String>,
}

impl fmt::Display for Restored {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            objects,
            bytes,
            unchanged,
            overwritten,
            settings_kept,
            ..
        } = self;
        write!(f, "{objects} objects ({bytes} bytes) in ")?;
        match self.buckets.as_slice() {
            [bucket] => write!(f, "bucket {bucket}")?,
            buckets => write!(f, "{} buckets", buckets.len())?,
        }
        write!(
            f,
            " from the snapshot of {}; {overwritten} overwritten, {unchanged} unchanged",
            rfc3339(self.time)
        )?;
        if let Some(omitted) = &self.omitted {
            write!(
                f,
                "; warning: the snapshot lacks {omitted}. An earlier one may have them"
            )?;
        }
        if *settings_kept > 0 {
            write!(
                f,
                "; {settings_kept} bucket settings differ from the backup and need --overwrite"
            )?;
        }
        Ok(())
    }
}

/// Restores objects and bucket settings. It deletes nothing, and an interrupted run can be repeated as it was.
pub async fn restore(
    lineage: &Lineage,
    manifest: &Manifest,
    gateway: &Gateway,
    request: &Restore,
    progress: &Progress,
) -> Result<Restored> {
    let passes = async {
        let targets = targets(lineage, manifest, request).await?;
        let mut pass = Pass {
            lineage,
            manifest,
            gateway,
            client: gateway.client(),
            progress,
            existing: gateway.buckets().await?,
            overwrite: request.overwrite,
            writes: false,
        };
        let planned = pass.run(&targets).await?;
        if request.dry_run {
            return Ok(planned);
        }
        pass.writes = true;
        pass.run(&targets).await
    };
    progress.run(passes).await
}

/// The requested buckets under their target names.
async fn targets(lineage: &Lineage, manifest: &Manifest, request: &Restore) -> Result<Vec<(String, Bucket)>> {
    let mut buckets = listing::buckets(lineage, manifest).await?;
    let Some(name) = &request.bucket else {
        return match request.rename {
            Some(_) => Err(Error::invalid("--as needs one bucket. Select it with --bucket")),
            None => Ok(buckets.into_iter().collect()),
        };
    };
    let mut bucket = buckets.remove(name).ok_or_else(|| {
        Error::missing(format!(
            "the snapshot of {} has no bucket {name:?}. Check the name, or select an earlier snapshot with --to-time",
            rfc3339(manifest.time)
        ))
    })?;
    let target = request.rename.as_ref().unwrap_or(name);
    if target != name && !is_bucket_name(target) {
        return Err(Error::invalid(format!(
            "{target:?} is not a valid bucket name. Use 3 to 63 lower-case letters, digits, dots and hyphens"
        )));
    }
    settings::rename(&mut bucket.settings, name, target);
    Ok(vec![(target.clone(), bucket)])
}

fn is_bucket_name(name: &str) -> bool {
    (3..=63).contains(&name.len())
        && name.chars().all(|c| matches!(c, 'a'..='z' | '0'..='9' | '.' | '-'))
        && name.trim_matches(['.', '-']) == name
        && !name.contains("..")
}

/// How an object in the tier compares with the backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Current {
    Absent,
    Equal,
    Different,
}

struct Pass<'a> {
    lineage: &'a Lineage,
    manifest: &'a Manifest,
    gateway: &'a Gateway,
    client: &'a Client,
    progress: &'a Progress,
    /// The buckets that existed before the restore.
    existing: Vec<String>,
    overwrite: bool,
    writes: bool,
}

impl Pass<'_> {
    async fn run(&self, targets: &[(String, Bucket)]) -> Result<Restored> {
        let mut result = Restored {
            time: self.manifest.time,
            omitted: listing::omissions(targets.iter().map(|(name, bucket)| (name, bucket))),
            ..Restored::default()
        };
        for (name, bucket) in targets {
            self.progress.step(format!(
                "{} bucket {name}",
                if self.writes { "restoring" } else { "checking" }
            ));
            result.buckets.push(name.clone());
            result.settings_kept += Box::pin(self.prepare(name, bucket)).await?;
            for page in &bucket.pages {
                let mut batch = Batch::new();
                for object in listing::page(self.lineage, self.manifest, page).await? {
                    batch
                        .push(object.head.bytes, Box::pin(self.object(name, object)))
                        .await?;
                }
                for (current, bytes) in batch.finish().await? {
                    if current == Current::Equal {
                        result.unchanged += 1;
                    } else {
                        result.objects += 1;
                        result.bytes += bytes;
                        result.overwritten += u64::from(current == Current::Different);
                    }
                }
            }
        }
        Ok(result)
    }

    fn existed(&self, bucket: &str) -> bool {
        self.existing.iter().any(|name| name == bucket)
    }

    /// Creates the bucket and restores its settings. Returns how many were left different from the backup.
    async fn prepare(&self, name: &str, bucket: &Bucket) -> Result<u64> {
        let (mut wanted, mut kept) = (bucket.settings.clone(), 0);
        if self.existed(name) {
            let current = settings::read(self.client, name).await?;
            wanted.retain(|setting, document| current.get(setting) != Some(&*document));
            if !self.overwrite && !wanted.is_empty() {
                // An empty bucket may come from an interrupted run. In any other, an old lifecycle rule or policy
                // could delete or expose objects.
                let is_empty = self.gateway.is_empty(name).await?;
                let different = wanted.len();
                wanted.retain(|setting, _| is_empty && !current.contains_key(setting));
                kept = different - wanted.len();
            }
        } else if self.writes {
            self.client.create_bucket(name).await?;
        }
        if self.writes {
            settings::write(self.client, name, &wanted).await?;
        }
        Ok(kept as u64)
    }

    async fn object(&self, bucket: &str, object: Object) -> Result<(Current, u64)> {
        let operation = format!("cannot restore {:?} in bucket {bucket}", object.key);
        let content = content::load(self.lineage, &object.content).await.context(&operation)?;
        let current = Box::pin(self.compare(bucket, &object, &content))
            .await
            .context(&operation)?;
        match current {
            Current::Equal => self.progress.add(object.head.bytes),
            Current::Different if !self.overwrite => {
                return Err(Error::exists(format!(
                    "{:?} exists in bucket {bucket} and differs from the backup. Restore into another bucket with --as, \
                     or confirm with --overwrite",
                    object.key
                )));
            }
            _ if self.writes => {
                let upload = self.client.upload(bucket, &object.key, upload_headers(&object));
                Box::pin(content.upload(self.lineage, upload, self.progress))
                    .await
                    .context(&operation)?;
            }
            _ => self
                .lineage
                .check(&content.file, self.progress)
                .await
                .context(&operation)?,
        }
        Ok((current, object.head.bytes))
    }

    async fn compare(&self, bucket: &str, object: &Object, content: &Content) -> Result<Current> {
        if !self.writes && !self.existed(bucket) {
            return Ok(Current::Absent);
        }
        let Some(head) = self.client.head(bucket, &object.key).await? else {
            return Ok(Current::Absent);
        };
        // SeaweedFS answers for a directory that has no marker object.
        if object.key.ends_with('/') {
            let listed = self.client.list(bucket, Some(&object.key), None).await?;
            let has_marker = listed.objects.iter().any(|it| it.key == object.key);
            return Ok(if has_marker { Current::Equal } else { Current::Absent });
        }
        if head.bytes != object.head.bytes {
            return Ok(Current::Different);
        }
        if self.overwrite {
            let has_tags = head.has_tags || !object.tags.is_empty();
            if head.headers != object.head.headers
                || (has_tags && self.client.tags(bucket, &object.key).await? != object.tags)
            {
                return Ok(Current::Different);
            }
        }
        // An equal ETag proves nothing: an object whose chunks are lost keeps its metadata.
        let found = match self.client.get(bucket, &object.key).await {
            Ok(Some(download)) => content::receive(download, tokio::io::sink()).await,
            Ok(None) => return Ok(Current::Absent),
            Err(error) => Err(error),
        };
        match found {
            Ok(md5) if md5 == object.head.etag || md5 == content.md5(self.lineage).await? => Ok(Current::Equal),
            Err(error) if !self.overwrite => Err(Error::exists(format!(
                "it exists but is unreadable: {error}. Replace it with --overwrite"
            ))),
            _ => Ok(Current::Different),
        }
    }
}

/// Tags go with the upload: in SeaweedFS, a separate tagging request can overwrite another object.
fn upload_headers(object: &Object) -> Headers {
    let encode = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
    let tags: Vec<String> = object
        .tags
        .iter()
        .map(|(key, value)| format!("{}={}", encode(key), encode(value)))
        .collect();
    let mut headers = object.head.headers.clone();
    if !tags.is_empty() {
        headers.insert("x-amz-tagging".to_owned(), tags.join("&"));
    }
    headers
}
