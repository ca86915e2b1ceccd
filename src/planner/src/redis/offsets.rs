//! Measures how far a replica was behind when its master was last observed.
//!
//! A replica reports how long its link has been down, but not whether it was current before that. After its machine was
//! suspended it lacks all writes of that period, yet reports its link as up or only just broken. Rule: compare its
//! offset with the offsets that the master reported in recent polls. The result is a lower bound on the lag.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::redis::{Eligibility, Exclusion, NodeId, Observation, Observations, Replication, View};

/// The number of positions kept for each master, which covers more than twenty seconds of polls.
const POSITIONS_MAX: usize = 64;

/// With a longer pause between a master's last answer and the next poll, the observer may have missed any number of writes.
const UNOBSERVED_MAX: Duration = Duration::from_secs(5);

/// The recent replication offsets of each master.
#[derive(Debug, Clone, Default)]
pub struct Offsets {
    masters: BTreeMap<NodeId, Vec<Position>>,
    /// The time of the first missed poll of each unreachable master.
    first_missed_at: BTreeMap<NodeId, Moment>,
}

/// A master's replication position, with the first and last time that it was observed.
#[derive(Debug, Clone)]
struct Position {
    replication_id: String,
    offset: u64,
    since: Moment,
    until: Moment,
}

/// The offset at which a new master continued, compared with the former master's last observed offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OffsetGap {
    /// The former master's offset in the replication stream, in bytes.
    pub observed_offset: u64,
    /// The offset up to which the new master has that stream.
    pub inherited_offset: u64,
}

impl OffsetGap {
    /// The bytes that are certainly lost. Writes after the last poll may be lost as well.
    #[must_use]
    pub const fn bytes(self) -> u64 {
        self.observed_offset.saturating_sub(self.inherited_offset)
    }
}

impl Offsets {
    /// The offset gap of the takeover by `new`; `None` unless `former` was last observed with the replication ID that
    /// `new` continues.
    #[must_use]
    pub fn gap(&self, former: &NodeId, new: &View) -> Option<OffsetGap> {
        let (replication_id, inherited_offset) = new.replication.previous_history.as_ref()?;
        let last = self.masters.get(former)?.last()?;
        (last.replication_id == *replication_id).then_some(OffsetGap {
            observed_offset: last.offset,
            inherited_offset: *inherited_offset,
        })
    }

    /// Records the masters' offsets, and sets the lag of each replica whose master is unreachable.
    pub fn compare(&mut self, observations: &mut Observations, now: Moment) {
        for view in reachable_views(observations).filter(|view| view.master().is_none()) {
            self.record(view, now);
        }
        let reachable: BTreeSet<NodeId> = reachable_views(observations).map(|view| view.id.clone()).collect();
        let known = |master: &NodeId| {
            reachable.contains(master) || reachable_views(observations).any(|view| view.nodes.contains_key(master))
        };
        self.masters.retain(|master, _| known(master));
        let unreachable = self.masters.iter().filter(|(master, _)| !reachable.contains(master));
        let unreachable: BTreeMap<_, _> = unreachable.collect();
        let first_missed = |master: &&NodeId| {
            (
                (*master).clone(),
                self.first_missed_at.get(*master).copied().unwrap_or(now),
            )
        };
        self.first_missed_at = unreachable.keys().map(first_missed).collect();
        for observation in observations.values_mut() {
            if let Observation::Reachable(view) = observation {
                let positions = view.master().and_then(|master| unreachable.get(master));
                view.replication.behind_ms =
                    positions.and_then(|positions| lag_lower_bound_ms(positions, &view.replication));
                let last = positions.and_then(|positions| positions.last());
                let last = last.filter(|last| last.replication_id == view.replication.replication_id);
                view.replication.behind_bytes = last.map(|last| last.offset.saturating_sub(view.replication.offset));
            }
        }
    }

    /// Marks the nodes that `eligibility` rules out. Call it after [`Offsets::compare`].
    ///
    /// A lagging replica is not marked if this observer has measured its lag. An observer that knows less therefore permits less.
    pub fn exclude(&self, observations: &mut Observations, eligibility: &Eligibility) {
        for observation in observations.values_mut() {
            if let Observation::Reachable(view) = observation {
                view.replication.excluded = if eligibility.maintenance.contains(&view.id) {
                    Some(Exclusion::Maintenance)
                } else {
                    let master = view.master().filter(|_| eligibility.lagging.contains(&view.id));
                    master
                        .filter(|it| self.measured_lag_ms(it, &view.replication).is_none())
                        .map(|_| Exclusion::Lagging)
                };
            }
        }
    }

    /// A lower bound on a replica's lag, in milliseconds. `None` unless `master` was last observed with the replica's
    /// replication ID.
    #[must_use]
    pub fn lag_ms(&self, master: &NodeId, replica: &Replication) -> Option<u64> {
        lag_lower_bound_ms(self.masters.get(master)?, replica)
    }

    /// The lag, if it is a measurement rather than a bound: the master was polled without a long pause from the
    /// replica's offset until now, or until it failed.
    pub(super) fn measured_lag_ms(&self, master: &NodeId, replica: &Replication) -> Option<u64> {
        let positions = self.masters.get(master)?;
        let reached = positions
            .iter()
            .rposition(|it| it.replication_id == replica.replication_id && it.offset <= replica.offset)?;
        let since = positions.get(reached..)?;
        let next_polls = since
            .iter()
            .skip(1)
            .map(|it| &it.since)
            .chain(self.first_missed_at.get(master));
        let is_unbroken = since
            .iter()
            .zip(next_polls)
            .all(|(position, next)| next.since(position.until) <= UNOBSERVED_MAX);
        lag_lower_bound_ms(positions, replica).filter(|_| is_unbroken)
    }

    fn record(&mut self, view: &View, now: Moment) {
        let Replication {
            offset, replication_id, ..
        } = &view.replication;
        let positions = self.masters.entry(view.id.clone()).or_default();
        match positions.last_mut() {
            Some(last) if last.offset == *offset && last.replication_id == *replication_id => last.until = now,
            _ => positions.push(Position {
                replication_id: replication_id.clone(),
                offset: *offset,
                since: now,
                until: now,
            }),
        }
        if positions.len() > POSITIONS_MAX {
            positions.remove(0);
        }
    }
}

/// The views of the reachable nodes.
pub fn reachable_views(observations: &Observations) -> impl Iterator<Item = &View> {
    observations.values().filter_map(|observation| match observation {
        Observation::Reachable(view) => Some(view.as_ref()),
        _ => None,
    })
}

/// A lower bound on how long the master had writes that the replica lacks, in milliseconds. `None` if the replication
/// IDs differ, so that offsets cannot be compared.
fn lag_lower_bound_ms(positions: &[Position], replica: &Replication) -> Option<u64> {
    let last = positions
        .last()
        .filter(|last| last.replication_id == replica.replication_id)?;
    let mut same = positions
        .iter()
        .filter(|position| position.replication_id == replica.replication_id);
    let first_missing = same.find(|position| position.offset > replica.offset);
    let lag = first_missing.map(|position| last.until.since(position.since));
    u64::try_from(lag.unwrap_or_default().as_millis()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_is_behind_while_it_provably_lacks_data() {
        let at = |second: u64, offset| Position {
            replication_id: "h".to_owned(),
            offset,
            since: Moment::from_micros(second * 1_000_000),
            until: Moment::from_micros(second * 1_000_000),
        };
        let replica = |offset| Replication {
            replication_id: "h".to_owned(),
            offset,
            ..Replication::default()
        };
        // There was no poll for nine seconds, so the missing writes may be very recent.
        let observed_offset = [at(0, 100), at(9, 200), at(10, 300)];
        assert_eq!(lag_lower_bound_ms(&observed_offset, &replica(300)), Some(0));
        assert_eq!(lag_lower_bound_ms(&observed_offset, &replica(199)), Some(1000));
        assert_eq!(lag_lower_bound_ms(&observed_offset, &replica(99)), Some(10_000));
        assert_eq!(lag_lower_bound_ms(&observed_offset, &Replication::default()), None);
    }
}
