//! Retention: deletes expired snapshots, the files that only they need, and leftovers of interrupted runs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_model::UnixMillis;
use serde::{Deserialize, Serialize};

use crate::mariadb::archive::Chain;
use crate::repository::{BINLOG, DATA, Entry, Kind, Lineage, Manifest, SegmentRange, order};
use crate::seaweedfs::content::{ContentSet, OBJECTS};
use crate::seaweedfs::{listing, unreadable_objects};
use crate::{Context as _, Progress, Result};

/// A file that no snapshot refers to is kept this long: a repeated backup can reuse it.
const LEFTOVER_AGE: Duration = Duration::from_secs(24 * 3600);

/// What to keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retention {
    /// Every point this far back stays restorable.
    pub keep: Duration,
    /// The fewest snapshots of each cluster, however old. One is always kept.
    pub minimum: usize,
}

impl Retention {
    /// Also keeps as many snapshots as the schedule takes in the period, so that no clock that jumps ahead expires them.
    #[must_use]
    pub fn of_schedule(keep: Duration, minimum: usize, interval: Duration) -> Self {
        let scheduled = keep.as_secs().checked_div(interval.as_secs()).unwrap_or_default();
        Self {
            keep,
            minimum: minimum.max(usize::try_from(scheduled).unwrap_or(usize::MAX)),
        }
    }
}

/// What [`prune`] deleted, or would delete.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pruned {
    /// The ids of the expired snapshots.
    pub snapshots: Vec<String>,
    /// The number of binlog segments.
    pub segments: u64,
    /// The number of files, including segments.
    pub files: u64,
    /// Their size.
    pub bytes: u64,
}

impl fmt::Display for Pruned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            snapshots,
            segments,
            files,
            bytes,
        } = self;
        write!(
            f,
            "{} snapshots and {segments} binlog segments ({files} files, {bytes} bytes)",
            snapshots.len()
        )
    }
}

/// Applies `retention` to one lineage, sparing the `protected` snapshot ids but not their binlogs.
///
/// Only the archiver may run meanwhile. It can be interrupted at any point.
pub async fn prune(
    lineage: &Lineage,
    retention: Retention,
    protected: &[String],
    now: UnixMillis,
    dry_run: bool,
    progress: &Progress,
) -> Result<Pruned> {
    progress.step("pruning");
    let pruner = Pruner {
        lineage,
        now,
        dry_run,
        progress,
        result: Pruned::default(),
    };
    progress
        .run(pruner.run(retention, protected))
        .await
        .context("cannot prune")
}

struct Snapshot {
    path: String,
    manifest: Manifest,
    /// Whether all its files exist and it holds no discarded transaction. Otherwise it does not replace an older snapshot.
    is_restorable: bool,
}

/// Splits snapshots, given oldest first, into the kept and the expired.
fn partition(snapshots: Vec<Snapshot>, retention: Retention, now: UnixMillis) -> (Vec<Snapshot>, Vec<Snapshot>) {
    let start = before(now, retention.keep);
    // For each cluster: the number of newer restorable snapshots, and whether one of them reaches the window's start.
    let mut newer = BTreeMap::<(Kind, String), (usize, bool)>::new();
    // The newest snapshot without omissions may have the last copy of an object that has become unreadable.
    let mut has_complete = BTreeSet::new();
    let mut times = BTreeMap::<(Kind, String), Vec<UnixMillis>>::new();
    for Snapshot { manifest, .. } in &snapshots {
        let cluster = times.entry((manifest.kind, manifest.cluster.clone()));
        cluster.or_default().push(manifest.time);
    }
    let mut trusted = BTreeMap::from_iter(times.into_iter().map(|(key, times)| (key, order::trusted(&times))));
    snapshots.into_iter().rev().partition(|snapshot| {
        let manifest = &snapshot.manifest;
        let cluster = (manifest.kind, manifest.cluster.clone());
        let is_dated = trusted.get_mut(&cluster).and_then(Vec::pop) == Some(true);
        let (count, is_covered) = newer.entry(cluster.clone()).or_default();
        let mut is_kept = !*is_covered || *count < retention.minimum;
        if snapshot.is_restorable {
            is_kept |= unreadable_objects(manifest) == 0 && has_complete.insert(cluster);
            *count += 1;
            *is_covered |= is_dated && manifest.time <= start;
        }
        is_kept
    })
}

fn before(time: UnixMillis, span: Duration) -> UnixMillis {
    UnixMillis(
        time.0
            .saturating_sub(u64::try_from(span.as_millis()).unwrap_or(u64::MAX)),
    )
}

struct Pruner<'a> {
    lineage: &'a Lineage,
    now: UnixMillis,
    dry_run: bool,
    progress: &'a Progress,
    result: Pruned,
}

impl Pruner<'_> {
    async fn run(mut self, retention: Retention, protected: &[String]) -> Result<Pruned> {
        let data = self
            .lineage
            .files(DATA, |entry: Entry| Some((format!("{DATA}/{}", entry.name), entry)))
            .await?;
        let data = BTreeMap::from_iter(data);
        let mut bases = BTreeSet::new();
        for cluster in self.lineage.clusters(Kind::Mariadb).await? {
            bases.extend(
                Chain::load(self.lineage, &cluster)
                    .await?
                    .bases()
                    .map(|base| base.id.clone()),
            );
        }
        let mut snapshots = Vec::new();
        for entry in self.lineage.catalog().await? {
            let manifest = self.lineage.load(&entry).await?;
            let is_discarded = manifest.kind == Kind::Mariadb && !bases.contains(&manifest.id);
            let is_restorable = !is_discarded
                && manifest.files.values().all(|file| {
                    data.get(&file.path)
                        .is_some_and(|found| found.bytes == file.stored_bytes)
                });
            snapshots.push(Snapshot {
                path: entry.path,
                manifest,
                is_restorable,
            });
        }
        let (mut kept, mut expired) = partition(snapshots, retention, self.now);
        let retained = kept.len();
        kept.extend(expired.extract_if(.., |it| protected.contains(&it.manifest.id)));
        let objects = Arc::new(self.needed_objects(&kept).await?);

        // Manifests go first, so that an interruption leaves no snapshot without its files.
        for snapshot in &expired {
            self.remove(&snapshot.path, 0).await?;
            self.result.snapshots.push(snapshot.manifest.id.clone());
        }
        let (needed, released) = (paths(&kept), paths(&expired));
        for (path, entry) in data {
            if !needed.contains(&path) && (released.contains(&path) || self.is_old(&entry)) {
                self.remove(&path, entry.bytes).await?;
            }
        }
        self.objects(&objects).await?;
        self.unfinished_writes().await?;
        self.progress.step("pruning the binlog archive");
        for cluster in self.lineage.archived_clusters().await? {
            self.segments(&cluster, &kept[..retained]).await?;
        }
        Ok(self.result)
    }

    async fn needed_objects(&self, kept: &[Snapshot]) -> Result<ContentSet> {
        let mut needed = ContentSet::default();
        for Snapshot { manifest, .. } in kept {
            if manifest.kind != Kind::Seaweedfs {
                continue;
            }
            self.progress.step(format!("reading snapshot {}", manifest.id));
            for bucket in listing::buckets(self.lineage, manifest).await?.into_values() {
                for page in bucket.pages {
                    for object in listing::page(self.lineage, manifest, &page).await? {
                        needed.insert(&object.content);
                    }
                }
            }
        }
        Ok(needed)
    }

    /// Keeps the segment with the oldest base's GTID, which proves that base, and the last, where the archiver resumes.
    async fn segments(&mut self, cluster: &str, kept: &[Snapshot]) -> Result<()> {
        let oldest = kept
            .iter()
            .filter(|it| it.manifest.kind == Kind::Mariadb && it.manifest.cluster == cluster)
            .map(|it| it.manifest.gtid.map_or(0, |gtid| gtid.seq))
            .min();
        let head = self
            .lineage
            .segment_ranges(cluster)
            .await?
            .iter()
            .map(|range| range.last.seq)
            .max();
        let limit = oldest.unwrap_or_default().min(head.unwrap_or_default());
        let expired = move |range: &SegmentRange| range.last.seq < limit;
        for segment in self.lineage.segments_where(cluster, expired).await? {
            self.remove(&segment.file.path, segment.file.stored_bytes).await?;
            self.result.segments += 1;
        }
        // Last, because the repository may have been full.
        if !self.dry_run && limit > self.lineage.expired_below(cluster).await {
            self.lineage.set_expired_below(cluster, limit).await?;
        }
        Ok(())
    }

    async fn objects(&mut self, needed: &Arc<ContentSet>) -> Result<()> {
        for directory in self.lineage.directories(OBJECTS).await? {
            let directory = format!("{OBJECTS}/{directory}");
            self.progress.step(format!("pruning {directory}"));
            let shared = needed.clone();
            let is_unneeded = move |name: &str| !shared.contains(name);
            let mut entries = self.lineage.files_inspecting(&directory, is_unneeded, Some).await?;
            entries.retain(|entry| !needed.contains(&entry.name));
            // A description (.json) must not outlive its content (.zst), which is slightly older.
            entries.sort_by(|a, b| a.name.cmp(&b.name));
            let mut recent = ContentSet::default();
            for entry in entries {
                if !self.is_old(&entry) {
                    recent.insert(&entry.name);
                } else if !recent.contains(&entry.name) {
                    self.remove(&format!("{directory}/{}", entry.name), entry.bytes).await?;
                }
            }
        }
        Ok(())
    }

    async fn unfinished_writes(&mut self) -> Result<()> {
        for directory in self.lineage.directories(BINLOG).await? {
            let directory = format!("{BINLOG}/{directory}");
            let is_temporary = |name: &str| name.starts_with(".tmp");
            let temporary = move |entry: Entry| is_temporary(&entry.name).then_some(entry);
            for entry in self
                .lineage
                .files_inspecting(&directory, is_temporary, temporary)
                .await?
            {
                if self.is_old(&entry) {
                    self.remove(&format!("{directory}/{}", entry.name), entry.bytes).await?;
                }
            }
        }
        if !self.dry_run {
            self.lineage.abort_uploads(DATA, None).await?;
            self.lineage.abort_uploads(OBJECTS, None).await?;
            self.lineage
                .abort_uploads(BINLOG, Some(before(self.now, LEFTOVER_AGE)))
                .await?;
        }
        Ok(())
    }

    fn is_old(&self, entry: &Entry) -> bool {
        entry
            .modified
            .is_some_and(|modified| modified < before(self.now, LEFTOVER_AGE))
    }

    async fn remove(&mut self, path: &str, bytes: u64) -> Result<()> {
        self.result.files += 1;
        self.result.bytes += bytes;
        self.progress.add(bytes);
        if self.dry_run {
            Ok(())
        } else {
            self.lineage.remove(path).await
        }
    }
}

fn paths(snapshots: &[Snapshot]) -> BTreeSet<String> {
    let files = snapshots.iter().flat_map(|snapshot| snapshot.manifest.files.values());
    files.map(|file| file.path.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repository::tests::{Fixture, range};

    /// Prunes at time 100.
    async fn expire(lineage: &Lineage, keep_ms: u64, minimum: usize, protected: &[String], dry_run: bool) -> Pruned {
        let retention = Retention {
            keep: Duration::from_millis(keep_ms),
            minimum,
        };
        prune(
            lineage,
            retention,
            protected,
            UnixMillis(100),
            dry_run,
            &Progress::default(),
        )
        .await
        .unwrap()
    }

    #[tokio::test]
    async fn the_whole_window_stays_restorable() {
        let fixture = Fixture::new(false).await;
        let (lineage, mut bases) = (&fixture.lineage, Vec::new());
        for at in [10, 20, 30, 40] {
            bases.push(fixture.base(at, b"base").await);
            lineage
                .put_segment("main", range(at - 10, at), &[], &b"log"[..])
                .await
                .unwrap();
        }
        for (keep, minimum, expired) in [(95, 1, 0), (81, 1, 0), (80, 1, 1), (65, 1, 2), (0, 3, 1), (0, 0, 3)] {
            let pruned = expire(lineage, keep, minimum, &[], true).await;
            assert_eq!(
                (pruned.snapshots.len() as u64, pruned.segments),
                (expired, expired),
                "{keep} {minimum}"
            );
        }
        let protected = vec![bases[0].id.clone()];
        let pruned = expire(lineage, 0, 1, &protected, true).await;
        assert_eq!((pruned.snapshots.len(), pruned.segments), (2, 3));

        // A base that lost its file does not replace the one before it.
        std::fs::remove_file(fixture.path(&bases[3].files["base"].path)).unwrap();
        expire(lineage, 0, 1, &[], false).await;
        assert_eq!(lineage.all_manifests().await.unwrap(), bases[2..]);
        assert_eq!(
            lineage.segment_ranges("main").await.unwrap(),
            [range(20, 30), range(30, 40)]
        );
        assert_eq!(lineage.files(DATA, Some).await.unwrap().len(), 1);
    }

    #[tokio::test]
    async fn an_old_drilled_base_keeps_no_binlogs_and_is_no_gap() {
        let fixture = Fixture::new(false).await;
        let (lineage, drilled) = (&fixture.lineage, fixture.base(15, b"old").await);
        let newest = fixture.base(45, b"new").await;
        for at in [20, 30, 40, 50, 60, 70] {
            lineage
                .put_segment("main", range(at - 10, at), &[], &b"log"[..])
                .await
                .unwrap();
        }
        assert_eq!(
            expire(lineage, 0, 1, std::slice::from_ref(&drilled.id), false)
                .await
                .segments,
            3
        );
        assert_eq!(lineage.all_manifests().await.unwrap(), [drilled, newest]);
        let chain = Chain::load(lineage, "main").await.unwrap();
        let windows = Vec::from_iter(chain.windows().iter().map(|it| (it.from.gtid.seq, it.to.gtid.seq)));
        assert_eq!((windows, chain.gaps().len()), (vec![(15, 15), (45, 70)], 0));

        lineage
            .remove_segment(&lineage.segments("main").await.unwrap()[1])
            .await
            .unwrap();
        assert_eq!(Chain::load(lineage, "main").await.unwrap().gaps().len(), 1);
    }

    /// A link to itself fails every `stat`.
    #[tokio::test]
    async fn retained_segments_are_known_by_their_names_alone() {
        let fixture = Fixture::new(false).await;
        fixture.base(1, b"base").await;
        std::fs::create_dir_all(fixture.path("binlog/main")).unwrap();
        for seq in 1..=2500 {
            let SegmentRange { after, last, .. } = range(seq, seq + 1);
            let path = fixture.path(&format!("binlog/main/{seq}_{after}_{last}_1_2_3_4.zst"));
            std::os::unix::fs::symlink(&path, &path).unwrap();
        }
        assert_eq!(expire(&fixture.lineage, 0, 1, &[], false).await, Pruned::default());
        assert_eq!(fixture.lineage.segment_ranges("main").await.unwrap().len(), 2500);
    }

    #[tokio::test]
    async fn leftovers_are_deleted_after_a_day() {
        let fixture = Fixture::new(false).await;
        let (lineage, progress) = (&fixture.lineage, Progress::default());
        let base = fixture.base(1, b"base").await;
        let left = lineage
            .put(&mut lineage.draft(Kind::Redis, "cache"), "rdb", &b"x"[..], &progress)
            .await
            .unwrap();
        let retention = Retention {
            keep: Duration::ZERO,
            minimum: 1,
        };
        for (hours, exists) in [(23, true), (25, false)] {
            let now = UnixMillis(crate::now().0 + hours * 3_600_000);
            prune(lineage, retention, &[], now, false, &progress).await.unwrap();
            assert_eq!(fixture.path(&left.path).exists(), exists);
        }
        lineage.check(&base.files["base"], &progress).await.unwrap();
    }
}
