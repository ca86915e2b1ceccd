//! Looks a restore target up in the segments that can have it.

use std::path::Path;

use quorate_mariadb::archive::GtidPosition;
use quorate_model::UnixMillis;
use quorate_model::mariadb::Gtid;

use super::offsets::Offsets;
use super::point::Point;
use super::segment::{Scanner, blocking, download, locate, locate_all};
use super::store::Index;
use super::timeline::{Mark, Resolution, Search};
use super::unplaced::Unplaced;
use crate::repository::{Lineage, Segment, SegmentRange};
use crate::{Error, Progress, Result, rfc3339};

/// One cluster's archive.
pub(super) struct Segments<'a> {
    pub(super) lineage: &'a Lineage,
    pub(super) cluster: &'a str,
    pub(super) offsets: Offsets,
    pub(super) spool_dir: &'a Path,
    pub(super) progress: &'a Progress,
}

impl Segments<'_> {
    /// The last transaction that is known to precede `time`, and a later one up to which others may. Fails if a
    /// clock step has left several candidates.
    pub(super) async fn at_time(
        &self,
        segments: &[SegmentRange],
        time: UnixMillis,
    ) -> Result<Option<(Point, Option<Gtid>)>> {
        let (mut search, parts) = Search::new(time, segments);
        let mut unplaced = Unplaced::new(time);
        for part in parts {
            let mut scanner = self.open(part.range).await?;
            (search, unplaced) = blocking(move || {
                let mut scan = search.scan(part);
                while let Some(entry) = scanner.read()? {
                    let second_end = UnixMillis((u64::from(entry.transaction.seconds) + 1) * 1000);
                    let mark = Mark {
                        gtid: scanner.last,
                        previous: entry.previous,
                        heartbeat: entry.heartbeat,
                        before: scanner.offsets.correct(scanner.last.seq, second_end),
                    };
                    scan.push(mark);
                    unplaced.push(mark);
                }
                scan.finish();
                Ok((search, unplaced))
            })
            .await?;
        }
        match search.finish() {
            Resolution::Outside => Ok(None),
            Resolution::At(gtid) => Ok(Some((Point { time, gtid }, unplaced.after(gtid)))),
            Resolution::Ambiguous(candidates) => Err(Error::invalid(format!(
                "MariaDB cluster `{}`: the primary's clock was set forwards or back, so {} does not identify one position. \
                 Pass one of these to --to-gtid, or another from `quorate backup find`: {}",
                self.cluster,
                rfc3339(time),
                quorate_copy::sample(&Vec::from_iter(candidates.iter().map(ToString::to_string)))
            ))),
        }
    }

    pub(super) async fn at_gtid(&self, segments: &[SegmentRange], gtid: Gtid) -> Result<Option<Point>> {
        let Some(range) = segments.iter().find(|segment| segment.last.seq >= gtid.seq) else {
            return Ok(None);
        };
        let mut scanner = self.open(*range).await?;
        blocking(move || {
            while scanner.last != gtid && scanner.read()?.is_some() {}
            let time = scanner.clock;
            Ok((scanner.last == gtid).then_some(Point { time, gtid }))
        })
        .await
    }

    /// The segments that lead from a base backup, given by its GTID and its whole position, to `target`. None if some are missing.
    pub(super) async fn between(
        &self,
        segments: &[SegmentRange],
        (base, start): (Gtid, &GtidPosition),
        target: Gtid,
    ) -> Result<Option<Vec<Segment>>> {
        if base == target {
            return Ok(Some(Vec::new()));
        }
        let first = segments.partition_point(|segment| segment.last.seq <= base.seq);
        let last = segments.partition_point(|segment| segment.last.seq < target.seq);
        // With parallel replication, the base backup can be further behind in another domain.
        for needed in (0..=first).rev().filter_map(|first| segments.get(first..=last)) {
            if let Some(range) = needed.first()
                && start.covers(&Index::read(self.lineage, self.cluster, *range).await?.before)
            {
                return locate_all(self.lineage, self.cluster, needed).await.map(Some);
            }
        }
        Ok(None)
    }

    async fn open(&self, range: SegmentRange) -> Result<Scanner> {
        let segment = &locate(self.lineage, self.cluster, range).await?;
        let mut scanner = download(self.lineage, segment, self.spool_dir, self.progress).await?;
        scanner.offsets = self.offsets.clone();
        Ok(scanner)
    }
}
