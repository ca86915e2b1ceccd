//! Converts the primary's clock, which the heartbeats carry, into the [tier's time](crate::time). No IO and no clock.
//!
//! Inputs: a reading of the primary's clock at the end of each segment, and the tier's time then. Rule: if their
//! difference has changed, it did so at the gap between two heartbeats that explains the change best.

use std::collections::BTreeMap;

use quorate_model::UnixMillis;
use quorate_model::mariadb::Gtid;
use serde::{Deserialize, Serialize};

use super::point::Point;
use crate::repository::SegmentRange;
use crate::time::difference;

/// A smaller error of the primary's clock is not corrected.
const ERROR_MAX_MS: i64 = 1000;

/// From each sequence number on, how many milliseconds the primary's clock was ahead.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Offsets(BTreeMap<u64, i64>);

/// The primary's clock when a segment had everything that was acknowledged.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reading {
    pub(super) clock: UnixMillis,
    /// The tier's time before and after it was read.
    pub(super) asked: UnixMillis,
    pub(super) answered: UnixMillis,
}

impl Offsets {
    /// The tier's time for what the primary's clock showed at a transaction.
    pub(super) fn correct(&self, seq: u64, clock: UnixMillis) -> UnixMillis {
        UnixMillis(clock.0.saturating_add_signed(-self.at(seq)))
    }

    /// Dates a segment that begins after `start`, given its uncorrected heartbeats. Without a reading, it ends `tail_ms`
    /// after the last of them.
    pub(super) fn date(
        &mut self,
        start: Point,
        beats: &[Point],
        last: Gtid,
        reading: Option<Reading>,
        tail_ms: u64,
    ) -> SegmentRange {
        let end = reading.map(|reading| self.learn(start, beats, last.seq, reading));
        let times = || beats.iter().map(|beat| self.correct(beat.gtid.seq, beat.time).0);
        let to = end.unwrap_or_else(|| UnixMillis(times().next_back().unwrap_or(start.time.0) + tail_ms));
        // The base backup of a lagging replica has older data than its time suggests.
        let earliest = times().min().map_or(to, |beat| UnixMillis(beat.saturating_sub(1)));
        SegmentRange {
            after: start.gtid,
            last,
            from: start.time.min(earliest).min(to),
            to,
        }
    }

    /// Returns the time of the segment's end.
    fn learn(&mut self, start: Point, beats: &[Point], last: u64, reading: Reading) -> UnixMillis {
        // From an upload that failed.
        self.0.retain(|seq, _| *seq <= start.gtid.seq + 1);
        let old = self.at(start.gtid.seq + 1);
        let most = difference(reading.clock, reading.asked);
        let least = difference(reading.clock, reading.answered);
        let fits = |offset: &i64| (least - ERROR_MAX_MS..=most + ERROR_MAX_MS).contains(offset);
        // A slow reply is too vague to end a correction.
        let preferred = if most - least <= ERROR_MAX_MS {
            [0, old]
        } else {
            [old, 0]
        };
        let new = preferred.into_iter().find(fits).unwrap_or(most);
        let end = UnixMillis(reading.clock.0.saturating_add_signed(-new));
        if new == old {
            return end;
        }
        let mut previous = Point {
            time: UnixMillis(start.time.0.saturating_add_signed(old)),
            ..start
        };
        let gaps = beats.iter().map(|beat| {
            let before = std::mem::replace(&mut previous, *beat);
            let is_same_server = before.gtid.server == beat.gtid.server;
            (is_same_server, difference(beat.time, before.time), before.gtid.seq + 1)
        });
        let mut gaps = Vec::from_iter(gaps);
        gaps.push((true, difference(reading.clock, previous.time), last + 1));
        gaps.retain(|(_, length, _)| length - (new - old) >= -ERROR_MAX_MS);
        let first = gaps.into_iter().min().map_or(start.gtid.seq + 1, |(.., seq)| seq);
        self.0.insert(first, new);
        end
    }

    fn at(&self, seq: u64) -> i64 {
        self.0.range(..=seq).next_back().map_or(0, |(_, offset)| *offset)
    }
}
