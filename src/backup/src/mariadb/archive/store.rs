//! Adds segments to one cluster's archive, and removes transactions that a failover discarded.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Seek as _;
use std::path::PathBuf;

use quorate_mariadb::archive::{EpochGap, GtidPosition};
use quorate_model::mariadb::ServerVersion;
use serde::{Deserialize, Serialize};

use super::offsets::{Offsets, Reading};
use super::point::Point;
use super::segment::{Scanner, Splicer, blocking, download, locate, spool};
use crate::repository::{Lineage, SegmentRange};
use crate::{Context as _, Error, Progress, Result};

/// Transactions after a segment's last heartbeat are assumed to have committed within this time.
const HEARTBEAT_GAP_MS: u64 = 1000;

/// A segment's positions in all domains. Its name has only the history domain.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Index {
    pub(super) before: GtidPosition,
    pub(super) after: GtidPosition,
}

impl Index {
    pub(super) async fn read(lineage: &Lineage, cluster: &str, range: SegmentRange) -> Result<Self> {
        let segment = &locate(lineage, cluster, range).await?;
        let bytes = Box::pin(lineage.segment_index(segment)).await?;
        serde_json::from_slice(&bytes).map_err(|error| {
            Error::damaged(format!(
                "binlog segment {} has an invalid index: {error}",
                segment.file.path
            ))
        })
    }
}

/// A position from which the archive can continue.
#[derive(Debug, Clone)]
pub(super) struct Head {
    pub(super) point: Point,
    pub(super) position: GtidPosition,
}

/// A verified segment.
#[derive(Debug)]
pub(super) struct Appended {
    pub(super) range: SegmentRange,
    pub(super) head: Head,
    pub(super) jumps: Vec<EpochGap>,
    pub(super) version: Option<ServerVersion>,
}

/// One cluster's archive.
#[derive(Debug)]
pub(super) struct Store {
    pub(super) lineage: Lineage,
    pub(super) cluster: String,
    pub(super) spool: PathBuf,
}

impl Store {
    /// Verifies and stores a binlog file that continues `head`.
    pub(super) async fn append(&self, head: &Head, mut file: File, reading: Option<Reading>) -> Result<Appended> {
        let copy = file.try_clone().context("cannot read a temporary file")?;
        let (start, known) = (head.clone(), offsets(&self.lineage, &self.cluster).await?);
        let mut learnt = known.clone();
        let (appended, learnt) = blocking(move || Ok((inspect(copy, start, reading, &mut learnt)?, learnt))).await?;
        if learnt != known {
            tracing::warn!(cluster = %self.cluster, "the primary's clock has stepped against the tier's time; correcting the archive's times");
            Box::pin(self.lineage.put_record(&format!("clock-{}", self.cluster), &learnt)).await?;
        }
        // First, so that a base backup of a discarded tail never appears to lie within this segment.
        self.record_jumps(&appended.jumps).await?;
        let index = Index {
            before: head.position.clone(),
            after: appended.head.position.clone(),
        };
        let index = serde_json::to_vec(&index).context("cannot encode a segment index")?;
        file.rewind().context("cannot read a temporary file")?;
        let content = tokio::fs::File::from_std(file);
        Box::pin(self.lineage.put_segment(&self.cluster, appended.range, &index, content)).await?;
        Ok(appended)
    }

    /// Records epoch changes. Readers ignore the segments and base backups that end in a skipped range.
    pub(super) async fn record_jumps(&self, new: &[EpochGap]) -> Result<()> {
        if new.is_empty() {
            return Ok(());
        }
        let mut all = jumps(&self.lineage, &self.cluster).await?;
        all.extend(new.iter().copied());
        Box::pin(self.lineage.put_record(&record_name(&self.cluster), &all)).await
    }

    /// Replaces a segment that ends in discarded transactions by its valid part.
    pub(super) async fn truncate(&self, range: SegmentRange, jump: EpochGap) -> Result<()> {
        let segment = &locate(&self.lineage, &self.cluster, range).await?;
        if range.after.seq < jump.after.seq {
            let position = Index::read(&self.lineage, &self.cluster, range).await?.before;
            let scanner = download(&self.lineage, segment, &self.spool, &Progress::default()).await?;
            let (file, output) = spool(&self.spool)?;
            let mut splicer = Splicer::new(output.into_std().await, position.clone(), jump.after)?;
            blocking(move || splicer.append(scanner).and_then(|()| splicer.finish())).await?;
            let point = Point {
                time: range.from,
                gtid: range.after,
            };
            self.append(&Head { point, position }, file, None).await?;
        }
        Box::pin(self.lineage.remove_segment(segment)).await
    }
}

/// The epoch changes that the archiver has seen.
pub(super) async fn jumps(lineage: &Lineage, cluster: &str) -> Result<BTreeSet<EpochGap>> {
    let name = record_name(cluster);
    Ok(Box::pin(lineage.record::<BTreeSet<EpochGap>>(&name))
        .await?
        .unwrap_or_default())
}

fn record_name(cluster: &str) -> String {
    format!("epochs-{cluster}")
}

/// The errors of the primaries' clocks that the archiver has seen.
pub(super) async fn offsets(lineage: &Lineage, cluster: &str) -> Result<Offsets> {
    let name = format!("clock-{cluster}");
    Ok(Box::pin(lineage.record(&name)).await?.unwrap_or_default())
}

fn inspect(file: File, head: Head, reading: Option<Reading>, offsets: &mut Offsets) -> Result<Appended> {
    let Head { point, mut position } = head;
    let mut scanner = Scanner::new(file, "from the primary", point.gtid, point.time)?;
    let (mut jumps, mut beats, mut ends_with_beat) = (Vec::new(), Vec::new(), false);
    while let Some(entry) = scanner.read()? {
        let gtid = entry.transaction.gtid;
        if position.includes(gtid) {
            return Err(Error::damaged(format!(
                "the primary sent transaction {gtid} out of order"
            )));
        }
        position.advance(gtid);
        jumps.extend(EpochGap::between(entry.previous, gtid));
        beats.extend(entry.heartbeat.map(|time| Point { time, gtid }));
        ends_with_beat = entry.heartbeat.is_some();
    }
    let tail_ms = if ends_with_beat { 0 } else { HEARTBEAT_GAP_MS };
    let range = offsets.date(point, &beats, scanner.last, reading, tail_ms);
    let point = Point {
        time: range.to,
        gtid: range.last,
    };
    Ok(Appended {
        range,
        head: Head { point, position },
        jumps,
        version: scanner.reader.server_version(),
    })
}
