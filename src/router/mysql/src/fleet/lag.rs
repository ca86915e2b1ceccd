//! Computes a replica's lag on the router's own clock, so that no clocks need to agree. No I/O.
//!
//! The router records when it saw the primary at each sequence number. A replica that has applied N is at least as
//! current as the primary was when last seen at or below N. The heartbeat row gives a second estimate, for when the
//! replica is behind that history or the primary cannot be polled. It holds the primary's clock, whose offset is
//! sampled at each new heartbeat. The smaller estimate is used.
//!
//! The clock stops while no primary is open, because nothing is written. Writes through a router that learns of the
//! epoch's end slightly later are not counted.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_model::{Epoch, Moment};

/// Most primary positions kept. Beyond that, every second one of the older half is dropped, which slightly overstates a
/// large lag.
const SAMPLES_MAX: usize = 256;
/// Heartbeats over which the clock offset is estimated: about a minute, so that the estimate recovers from a clock
/// step.
const HEARTBEATS_MAX: usize = 64;

/// The result of one poll of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PollSample {
    /// When the query was sent; the result is from that time or later.
    pub(crate) sent_at: Moment,
    /// Highest sequence number: logged on a primary, applied on a replica.
    pub(crate) sequence: u64,
    /// The heartbeat row.
    pub(crate) heartbeat: Option<Heartbeat>,
}

/// The row to which the primary's agent periodically writes its epoch and clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Heartbeat {
    pub(crate) epoch: Epoch,
    /// The writing primary's wall clock in milliseconds.
    pub(crate) written_ms: u64,
}

/// The history of the primary's positions and heartbeats.
#[derive(Debug, Default)]
pub(crate) struct PrimaryHistory {
    epoch: Epoch,
    /// Ascending by sequence and by time.
    samples: VecDeque<PositionSample>,
    last_heartbeat: Option<Heartbeat>,
    /// The router's clock minus the primary's, at each recent heartbeat. Each sample is too large by the heartbeat's
    /// age.
    clock_offsets_ms: VecDeque<i128>,
    closed_since: Option<Moment>,
    closed_total: Duration,
}

/// A sequence number of the primary, and the last time it was seen there.
#[derive(Debug, Clone, Copy)]
struct PositionSample {
    sequence: u64,
    at: OpenTime,
}

/// A time on a clock that stops while no primary is open.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct OpenTime(Moment);

impl PrimaryHistory {
    /// Stops the clock: no primary is open.
    pub(crate) const fn stop_clock(&mut self, now: Moment) {
        if self.closed_since.is_none() {
            self.closed_since = Some(now);
        }
    }

    /// Restarts the clock. The old primary's history is used until the new one is polled.
    pub(crate) fn resume_clock(&mut self, now: Moment) {
        if let Some(since) = self.closed_since.take() {
            self.closed_total = self.closed_total.saturating_add(now.since(since));
        }
    }

    /// Records a poll of the primary of `epoch`.
    pub(crate) fn record_poll(&mut self, epoch: Epoch, reading: PollSample) {
        let at = self.open_time(reading.sent_at);
        let went_back = self
            .samples
            .back()
            .is_some_and(|sample| sample.sequence > reading.sequence);
        if epoch != self.epoch || went_back {
            // The primary is a different server or was reset, so earlier positions and clock offsets are not
            // comparable.
            self.epoch = epoch;
            self.samples.clear();
            self.clock_offsets_ms.clear();
            self.last_heartbeat = None;
        }
        match self.samples.back_mut() {
            Some(sample) if sample.sequence == reading.sequence => sample.at = sample.at.max(at),
            Some(_) | None => self.samples.push_back(PositionSample {
                sequence: reading.sequence,
                at,
            }),
        }
        if self.samples.len() > SAMPLES_MAX {
            self.thin_out();
        }
        if let Some(heartbeat) = reading.heartbeat.filter(|heartbeat| heartbeat.epoch == epoch)
            && self.last_heartbeat != Some(heartbeat)
        {
            // The first heartbeat that is seen may have been written long ago.
            if self.last_heartbeat.replace(heartbeat).is_some() {
                self.clock_offsets_ms
                    .push_back(millis(at.0) - i128::from(heartbeat.written_ms));
            }
            if self.clock_offsets_ms.len() > HEARTBEATS_MAX {
                self.clock_offsets_ms.pop_front();
            }
        }
    }

    /// A replica's lag at `now`; `None` if it is unknown.
    pub(crate) fn lag(&self, reading: PollSample, now: Moment) -> Option<Duration> {
        self.lag_at(reading, self.open_time(now))
    }

    /// A replica's lag relative to the last poll of a primary that has since been lost.
    pub(crate) fn final_lag(&self, reading: PollSample) -> Option<Duration> {
        self.lag_at(reading, self.samples.back()?.at)
    }

    fn lag_at(&self, reading: PollSample, now: OpenTime) -> Option<Duration> {
        let sample = self
            .samples
            .iter()
            .rev()
            .find(|sample| sample.sequence <= reading.sequence);
        let by_sequence = sample.map(|sample| now.0.since(sample.at.0));
        let by_heartbeat = self.by_heartbeat(reading.heartbeat, now);
        match (by_sequence, by_heartbeat) {
            (Some(a), Some(b)) => Some(a.min(b)),
            (known, None) | (None, known) => known,
        }
    }

    fn by_heartbeat(&self, heartbeat: Option<Heartbeat>, now: OpenTime) -> Option<Duration> {
        let heartbeat = heartbeat.filter(|heartbeat| heartbeat.epoch == self.epoch)?;
        let difference = self.clock_offsets_ms.iter().min()?;
        let lag_ms = millis(now.0) - i128::from(heartbeat.written_ms) - difference;
        Some(Duration::from_millis(u64::try_from(lag_ms).unwrap_or_default()))
    }

    fn open_time(&self, at: Moment) -> OpenTime {
        let at = self.closed_since.map_or(at, |stop_clock| at.min(stop_clock));
        let closed_us = u64::try_from(self.closed_total.as_micros()).unwrap_or(u64::MAX);
        OpenTime(Moment::from_micros(at.as_micros().saturating_sub(closed_us)))
    }

    fn thin_out(&mut self) {
        let half = SAMPLES_MAX / 2;
        let mut at = 0_usize;
        self.samples.retain(|_| {
            at += 1;
            at > half || at % 2 == 1
        });
    }
}

fn millis(at: Moment) -> i128 {
    i128::from(at.as_micros() / 1000)
}

#[cfg(test)]
#[path = "lag_test.rs"]
mod tests;
