//! Works out from a listing of the repository what can be restored.

use std::fmt;

use quorate_mariadb::archive::EpochGap;
use quorate_model::mariadb::Gtid;
use serde::{Deserialize, Serialize};

use super::point::Point;
use super::store::jumps;
use crate::Result;
use crate::repository::{Kind, Lineage, Manifest, SegmentRange};

/// A range in which every point can be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Window {
    /// The oldest base backup.
    pub from: Point,
    /// The end of the unbroken archive after it.
    pub to: Point,
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}", self.from, self.to)
    }
}

/// Segments without a gap, or a base backup that no segment touches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) start: Point,
    pub(super) end: Point,
    /// The oldest base backup in it.
    pub(super) base: Option<Point>,
}

impl Span {
    pub(super) fn of_segment(range: SegmentRange) -> Self {
        Self {
            start: Point {
                time: range.from,
                gtid: range.after,
            },
            end: Point {
                time: range.to,
                gtid: range.last,
            },
            base: None,
        }
    }

    fn of_base(point: Point) -> Self {
        Self {
            start: point,
            end: point,
            base: Some(point),
        }
    }

    pub(super) fn contains(&self, gtid: Gtid) -> bool {
        gtid.domain == self.end.gtid.domain && (self.start.gtid.seq..=self.end.gtid.seq).contains(&gtid.seq)
    }

    pub(super) fn window(&self) -> Option<Window> {
        self.base.map(|base| Window {
            from: Point {
                time: base.time.min(self.end.time),
                ..base
            },
            to: self.end,
        })
    }

    pub(super) fn has_segments(&self) -> bool {
        self.start.gtid != self.end.gtid
    }
}

/// Joins spans that touch or overlap. An upload that timed out but succeeded leaves an overlap.
pub(super) fn merge(spans: &mut Vec<Span>) {
    spans.sort_by_key(|span| (span.start.gtid.seq, span.end.gtid.seq));
    spans.dedup_by(|next, kept| {
        let joins = next.start.gtid == kept.end.gtid || next.start.gtid.seq < kept.end.gtid.seq;
        if joins {
            kept.base = kept.base.into_iter().chain(next.base).min_by_key(|base| base.gtid.seq);
            kept.start.time = kept.start.time.min(next.start.time);
            if next.end.gtid.seq > kept.end.gtid.seq {
                kept.end = next.end;
            }
        }
        joins
    });
    spans.shrink_to_fit();
}

/// The base backups and segments of one cluster.
#[derive(Debug)]
pub struct Chain {
    cluster: String,
    /// A base backup below this sequence number has outlived its binlogs.
    expired_below: u64,
    /// In GTID order.
    pub(super) bases: Vec<(Point, Manifest)>,
    /// In GTID order; each ends later than the previous one.
    pub(super) segments: Vec<SegmentRange>,
    pub(super) spans: Vec<Span>,
    /// Segments that end in discarded transactions, and that the archiver has yet to truncate.
    pub(super) discarded: Vec<(SegmentRange, EpochGap)>,
}

impl Chain {
    /// Lists the repository. It needs no key.
    pub async fn load(lineage: &Lineage, cluster: &str) -> Result<Self> {
        let manifests = Box::pin(lineage.manifests(Kind::Mariadb, cluster)).await?;
        let mut segments = Box::pin(lineage.segment_ranges(cluster)).await?;
        let jumps = jumps(lineage, cluster).await?;
        let skipped = |gtid| jumps.iter().copied().find(|jump| jump.skips(gtid));
        let mut discarded = Vec::new();
        segments.retain(|segment| {
            let jump = skipped(segment.last);
            discarded.extend(jump.map(|jump| (*segment, jump)));
            jump.is_none()
        });
        segments.dedup_by(|next, kept| next.last.seq <= kept.last.seq);
        let mut bases: Vec<_> = manifests
            .into_iter()
            .filter_map(|manifest| {
                Some((
                    Point {
                        time: manifest.time,
                        gtid: manifest.gtid?,
                    },
                    manifest,
                ))
            })
            .filter(|(point, _)| skipped(point.gtid).is_none())
            .collect();
        bases.sort_by_key(|(point, _)| point.gtid.seq);
        let mut spans: Vec<_> = segments.iter().map(|segment| Span::of_segment(*segment)).collect();
        spans.extend(bases.iter().map(|(point, _)| Span::of_base(*point)));
        merge(&mut spans);
        Ok(Self {
            cluster: cluster.to_owned(),
            expired_below: Box::pin(lineage.expired_below(cluster)).await,
            bases,
            segments,
            spans,
            discarded,
        })
    }

    /// The restorable ranges, oldest first. A gap ends one, and the next base backup starts another.
    pub fn windows(&self) -> Vec<Window> {
        self.spans.iter().filter_map(Span::window).collect()
    }

    /// The base backups that are part of the cluster's history, oldest first.
    pub fn bases(&self) -> impl Iterator<Item = &Manifest> {
        self.bases.iter().map(|(_, manifest)| manifest)
    }

    /// Describes the gaps after the oldest base backup. Base backups taken while the archive was off are not gaps.
    pub fn gaps(&self) -> Vec<String> {
        let cluster = &self.cluster;
        if self.bases.is_empty() && !self.segments.is_empty() {
            return vec![format!(
                "MariaDB cluster `{cluster}` has binlogs but no base backup. Run `quorate backup create`"
            )];
        }
        let pairs = self.spans.iter().zip(self.spans.iter().skip(1));
        pairs
            .skip_while(|(before, _)| before.base.is_none() || before.end.gtid.seq < self.expired_below)
            .filter(|(before, after)| {
                after.has_segments()
                    && (before.has_segments() || after.base.is_none_or(|base| base.gtid != after.start.gtid))
            })
            .map(|(before, after)| {
                let next = match after.base {
                    Some(base) => format!("Restores are possible again from {base}"),
                    None => "Put the missing segments back, or run `quorate backup create`".to_owned(),
                };
                format!(
                    "the binlog archive of MariaDB cluster `{cluster}` has a gap from {} to {}. {next}",
                    before.end, after.start
                )
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::UnixMillis;
    use quorate_testkit::Rng;

    use super::*;

    fn point(seq: u64) -> Point {
        Point {
            time: UnixMillis(seq),
            gtid: Gtid {
                domain: 0,
                server: 1,
                seq,
            },
        }
    }

    #[test]
    fn a_point_is_in_a_window_exactly_if_a_base_and_every_later_transaction_are_stored() {
        for seed in 0..500 {
            let mut rng = Rng::new(seed);
            let bases: Vec<u64> = (0..rng.below(4)).map(|_| rng.below(40)).collect();
            let mut spans: Vec<Span> = bases.iter().map(|seq| Span::of_base(point(*seq))).collect();
            let mut stored = Vec::new();
            for _ in 0..rng.below(15) {
                let after = rng.below(40);
                let last = after + 1 + rng.below(6);
                stored.extend(after + 1..=last);
                spans.push(Span {
                    start: point(after),
                    end: point(last),
                    base: None,
                });
                if rng.chance(300) {
                    merge(&mut spans);
                }
            }
            merge(&mut spans);
            for seq in 0..50 {
                let restorable = bases
                    .iter()
                    .any(|base| *base <= seq && (base + 1..=seq).all(|seq| stored.contains(&seq)));
                let advertised = spans
                    .iter()
                    .filter_map(Span::window)
                    .any(|window| (window.from.gtid.seq..=window.to.gtid.seq).contains(&seq));
                assert_eq!(advertised, restorable, "seed {seed}, transaction {seq}: {spans:?}");
            }
        }
    }
}
