//! Reads every file of a lineage and reports those that are missing or damaged.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::repository::{Entry, Kind, Lineage, Manifest, SegmentRange, StoredFile};
use crate::seaweedfs::content::{self, ContentSet, OBJECTS};
use crate::seaweedfs::listing;
use crate::{Error, ErrorKind, Progress, Result};

const PROBLEMS_MAX: usize = 50;
/// Segments that are listed at a time, to bound memory.
const SEGMENT_BATCH: usize = 20_000;

/// The result of [`verify`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verified {
    /// The number of data files checked.
    pub files: u64,
    /// Their stored size.
    pub bytes: u64,
    /// Whether they were also decrypted and decompressed. Without the key, only checksums are compared.
    pub decoded: bool,
    /// The number of problems.
    pub problem_count: u64,
    /// The first 50 of them.
    pub problems: Vec<String>,
}

/// Checks all manifests, files, binlog segments and objects. Fails only if the repository cannot be read.
pub async fn verify(lineage: &Lineage, progress: &Progress) -> Result<Verified> {
    let result = Verified {
        decoded: lineage.repository().require_key().is_ok(),
        ..Verified::default()
    };
    progress
        .run(
            Verifier {
                lineage,
                progress,
                result,
            }
            .run(),
        )
        .await
}

impl Verified {
    /// Fails if there are problems.
    pub fn into_result(self) -> Result<Self> {
        if self.problem_count == 0 {
            Ok(self)
        } else {
            Err(Error::damaged(self.to_string()))
        }
    }

    /// Records damage, and passes other errors on.
    fn record<T>(&mut self, result: Result<T>) -> Result<Option<T>> {
        match result {
            Err(error) if matches!(error.kind(), ErrorKind::Missing | ErrorKind::Damaged) => {
                self.problem_count += 1;
                if self.problems.len() < PROBLEMS_MAX {
                    self.problems.push(error.to_string());
                }
                Ok(None)
            }
            result => result.map(Some),
        }
    }
}

impl fmt::Display for Verified {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let depth = if self.decoded {
            ""
        } else {
            ", checksums only without the key"
        };
        write!(
            f,
            "checked {} files ({} bytes{depth}); problems: {}",
            self.files, self.bytes, self.problem_count
        )?;
        self.problems.iter().try_for_each(|problem| write!(f, "\n{problem}"))
    }
}

struct Verifier<'a> {
    lineage: &'a Lineage,
    progress: &'a Progress,
    result: Verified,
}

impl Verifier<'_> {
    async fn run(mut self) -> Result<Verified> {
        // Listed first: a snapshot that finishes later may refer to objects that this run does not see.
        let catalog = self.lineage.catalog().await?;
        self.progress.step("verifying objects");
        let intact = self.objects().await?;
        self.progress.step("verifying snapshots");
        for entry in catalog {
            if let Some(manifest) = self.result.record(self.lineage.load(&entry).await)? {
                self.snapshot(&manifest, &intact).await?;
            }
        }
        self.progress.step("verifying the binlog archive");
        for cluster in self.lineage.archived_clusters().await? {
            for batch in self.lineage.segment_ranges(&cluster).await?.chunks(SEGMENT_BATCH) {
                let span = batch[0].after.seq..=batch[batch.len() - 1].after.seq;
                let wanted = move |range: &SegmentRange| span.contains(&range.after.seq);
                for segment in self.lineage.segments_where(&cluster, wanted).await? {
                    self.file(&segment.file).await?;
                }
            }
        }
        Ok(self.result)
    }

    /// Returns whether the file is intact.
    async fn file(&mut self, file: &StoredFile) -> Result<bool> {
        self.result.files += 1;
        self.result.bytes += file.stored_bytes;
        let checked = if self.result.decoded {
            self.lineage.read(file, tokio::io::sink(), self.progress).await
        } else {
            self.lineage.check(file, self.progress).await
        };
        Ok(self.result.record(checked)?.is_some())
    }

    /// Checks each object once, however many snapshots contain it.
    async fn objects(&mut self) -> Result<ContentSet> {
        let mut intact = ContentSet::default();
        for directory in self.lineage.directories(OBJECTS).await? {
            let select = |entry: Entry| entry.name.strip_suffix(".json").map(str::to_owned);
            for id in self.lineage.files(&format!("{OBJECTS}/{directory}"), select).await? {
                if let Some(content) = self.result.record(content::load(self.lineage, &id).await)?
                    && self.file(&content.file).await?
                {
                    intact.insert(&id);
                }
            }
        }
        Ok(intact)
    }

    async fn snapshot(&mut self, manifest: &Manifest, objects: &ContentSet) -> Result<()> {
        let mut is_intact = true;
        for file in manifest.files.values() {
            is_intact &= self.file(file).await?;
        }
        if manifest.kind != Kind::Seaweedfs || !is_intact || !self.result.decoded {
            return Ok(());
        }
        for (name, bucket) in listing::buckets(self.lineage, manifest).await? {
            for page in bucket.pages {
                for object in listing::page(self.lineage, manifest, &page).await? {
                    if !objects.contains(&object.content) {
                        self.result.record::<()>(Err(Error::missing(format!(
                            "backup {}: the content of {:?} in bucket {name} is missing or damaged. If the object is \
                             unchanged in the tier, delete {}.* and take a backup",
                            manifest.id,
                            object.key,
                            self.lineage.path(&content::stem(&object.content))
                        ))))?;
                    }
                }
            }
        }
        Ok(())
    }
}
