//! The read index: the primary's binlog position, requested after a read began.
//!
//! It covers every write that was acknowledged, or visible on any node, before the request. The monitor queries it through the
//! primary's agent, which relays data only under the read fence of its epoch, so a deposed primary cannot supply one. One query is
//! in flight at a time, and it serves all reads that arrived before it was sent.

use std::time::Duration;

use quorate_model::mariadb::RouteTable;
use quorate_model::{Epoch, Moment};
use tokio::sync::{Notify, watch};

/// How long the shortest round trip is remembered, since the network or the primary may change.
const FASTEST_AGE_MAX: Duration = Duration::from_secs(60);

/// Shared by the monitor, which samples, and the sessions.
#[derive(Debug, Default)]
pub(crate) struct ReadIndex {
    state: watch::Sender<IndexState>,
    requested: Notify,
}

/// The latest sample of the primary's position.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct IndexState {
    /// When the last successful query was sent.
    pub(crate) sent: Moment,
    /// Its result.
    pub(crate) sequence: u64,
    /// Moving average of the queries' round trip.
    pub(crate) round_trip: Duration,
    /// The shortest recent round trip, and when it ended.
    fastest: Option<(Duration, Moment)>,
    /// Set while no query can succeed.
    pub(crate) outage: Option<Outage>,
    /// The epoch, and whether it has an elected and an open primary.
    phase: (Epoch, bool, bool),
}

/// A period without a read index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Outage {
    /// Its start, or the latest step of the failover.
    pub(crate) since: Moment,
    /// Only the monitor's connection has failed: the primary may still serve clients.
    pub(crate) primary_reachable: bool,
}

impl ReadIndex {
    pub(crate) fn state(&self) -> IndexState {
        *self.state.borrow()
    }

    /// Waits for a sample requested after `since`, or for an outage. The caller bounds the wait.
    pub(crate) async fn refresh(&self, since: Moment) {
        let done = |state: &IndexState| state.sent > since || state.outage.is_some();
        let mut state = self.state.subscribe();
        if !done(&self.state()) {
            self.requested.notify_one();
            // The sender is a field of `self`, so the channel cannot close.
            drop(state.wait_for(done).await);
        }
    }

    /// Resolves when a session needs a new sample.
    pub(crate) async fn requested(&self) {
        self.requested.notified().await;
    }

    /// Records a query to the primary of `epoch`.
    pub(crate) fn sampled(&self, epoch: Epoch, sent: Moment, sequence: u64, now: Moment) {
        self.update(epoch, |state| {
            (state.sent, state.sequence, state.outage) = (sent, sequence, None);
            let took = now.since(sent);
            let kept = state
                .fastest
                .filter(|(fastest, at)| *fastest < took && now.since(*at) < FASTEST_AGE_MAX);
            let (fastest, _) = *state.fastest.insert(kept.unwrap_or((took, now)));
            // Leave out queueing. Otherwise slow reads count as light when the primary is busy, and all stay there.
            let took = took.min(fastest * 4 + Duration::from_millis(1));
            state.round_trip = (state.round_trip * 7 + took) / 8;
        });
    }

    /// Records that the primary of `epoch` could not be queried.
    pub(crate) fn failed(&self, epoch: Epoch, primary_reachable: bool, now: Moment) {
        self.update(epoch, |state| {
            let since = state.outage.map_or(now, |outage| outage.since);
            state.outage = Some(Outage {
                since,
                primary_reachable,
            });
        });
    }

    /// Follows the route table.
    pub(crate) fn apply_route_table(&self, table: &RouteTable, now: Moment) {
        self.enter((table.epoch, table.elected.is_some(), table.writable.is_some()), now);
    }

    fn enter(&self, phase: (Epoch, bool, bool), now: Moment) {
        self.state.send_modify(|state| {
            if std::mem::replace(&mut state.phase, phase) != phase {
                let (_, _, open) = phase;
                state.outage = (!open).then_some(Outage {
                    since: now,
                    primary_reachable: false,
                });
            }
        });
    }

    /// Ignores a monitor task that has not noticed the end of its epoch yet.
    fn update(&self, epoch: Epoch, change: impl FnOnce(&mut IndexState)) {
        self.state.send_modify(|state| {
            if matches!(state.phase, (current, _, true) if current == epoch) {
                change(state);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;

    use super::*;

    const AT: fn(u64) -> Moment = Moment::from_micros;

    #[test]
    fn a_query_serves_only_the_reads_that_began_before_it_was_sent() {
        let index = ReadIndex::default();
        index.enter((Epoch(1), false, true), AT(1));
        let (mut early, mut late) = (pin!(index.refresh(AT(10))), pin!(index.refresh(AT(30))));
        assert!(early.as_mut().now_or_never().is_none());
        assert!(index.requested().now_or_never().is_some());
        assert!(late.as_mut().now_or_never().is_none());
        index.sampled(Epoch(1), AT(20), 7, AT(40));
        assert!(early.now_or_never().is_some());
        assert!(late.as_mut().now_or_never().is_none());
        assert!(index.requested().now_or_never().is_some());
        index.failed(Epoch(1), false, AT(50));
        assert!(late.now_or_never().is_some());
    }

    /// The round trip after `seconds` of consecutive queries, whose durations in microseconds repeat `pattern`.
    fn round_trip_after(seconds: u64, pattern: &[u64]) -> Duration {
        let index = ReadIndex::default();
        index.enter((Epoch(1), false, true), AT(0));
        index.sampled(Epoch(1), AT(0), 7, AT(300));
        let (mut now, mut durations) = (300, pattern.iter().cycle());
        while now < seconds * 1_000_000 {
            let took = durations.next().unwrap();
            index.sampled(Epoch(1), AT(now), 7, AT(now + took));
            now += took;
        }
        index.state().round_trip
    }

    /// Regression: with a round trip of tens of milliseconds, heavy reads counted as light and kept the primary busy.
    #[test]
    fn queueing_on_the_primary_does_not_count_as_round_trip() {
        assert!(round_trip_after(30, &[60_000]) < Duration::from_millis(3));
        assert!(round_trip_after(90, &[60_000, 60_000, 60_000, 300]) < Duration::from_millis(3));
    }

    #[test]
    fn a_slower_network_counts_after_a_minute() {
        assert!(round_trip_after(70, &[20_000]) > Duration::from_millis(19));
    }

    #[test]
    fn a_deposed_primary_supplies_no_index() {
        let index = ReadIndex::default();
        index.enter((Epoch(2), false, false), AT(5));
        index.sampled(Epoch(1), AT(10), 7, AT(11));
        index.enter((Epoch(2), false, false), AT(12));
        assert_eq!(index.state().sequence, 0);
        assert_eq!(index.state().outage.map(|outage| outage.since), Some(AT(5)));
    }
}
