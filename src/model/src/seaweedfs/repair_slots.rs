//! Admission control for concurrent repair steps.
//!
//! Inputs: the due steps in order of urgency, each with its rate limit. Rule: a step starts if all its servers have
//! capacity left in the step's queue. Invariant: a volume gets no second step until the result of the first has been
//! observed.

use std::collections::{BTreeMap, BTreeSet};

use super::{Step, VolumeId};

/// The capacity of one server in one queue, in units. Quarantining a copy reads indexes and takes one unit.
const CAPACITY: usize = 8;

/// Steps wait only for steps of the same queue, so a rate-limited copy never delays another bucket's repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Queue {
    /// Repairs without a rate limit.
    Repairs,
    /// Additional copies for a policy, without a rate limit.
    ReplicationRaises,
    /// All steps that are limited to this many bytes per second.
    RateLimited(u64),
}

/// The capacity that a step uses on each of its servers.
#[derive(Debug, Clone, Copy)]
struct StepCost {
    queue: Queue,
    units: usize,
}

impl StepCost {
    /// Two unlimited copies may share a server: a single one leaves the disk idle during the transfer, and the network
    /// idle during the sync.
    const fn of(step: &Step, rate: u64) -> Self {
        let (queue, units) = match (step, rate) {
            (Step::Quarantine { .. }, _) => (Queue::Repairs, 1),
            (_, 1..) => (Queue::RateLimited(rate), CAPACITY),
            (Step::Copy { .. }, 0) => (Queue::Repairs, CAPACITY / 2),
            (Step::RaiseReplication { .. }, 0) => (Queue::ReplicationRaises, CAPACITY),
            (Step::Reconcile { .. } | Step::Replace { .. } | Step::Restore { .. }, 0) => (Queue::Repairs, CAPACITY),
        };
        Self { queue, units }
    }
}

/// The load that running repair steps put on each server.
#[derive(Debug, Clone, Default)]
pub struct RepairLimiter {
    load: BTreeMap<(String, Queue), usize>,
    /// Volumes with a started step, and its cost. A second step for one of them would have been planned without the
    /// result of the first.
    volumes: BTreeMap<VolumeId, StepCost>,
}

impl RepairLimiter {
    /// Starts a step, unless one of its servers is busy, or its volume has had a step and is not yet
    /// [released](Self::release). `rate` is the step's limit in bytes per second; 0: no limit.
    pub fn begin(&mut self, step: &Step, rate: u64) -> bool {
        let (cost, servers) = (StepCost::of(step, rate), step.servers());
        if !servers.iter().all(|server| self.has_capacity(server, cost)) || self.volumes.contains_key(&step.volume()) {
            return false;
        }
        self.volumes.insert(step.volume(), cost);
        for server in servers {
            *self.load.entry((server.to_owned(), cost.queue)).or_default() += cost.units;
        }
        true
    }

    /// [Starts](Self::begin) every step that can run, removes these from `steps` and returns them.
    ///
    /// A server that is too busy for one step starts no later step of that queue. Otherwise copies could keep it half
    /// busy forever and starve a step that needs its full capacity.
    pub fn begin_all(&mut self, steps: &mut Vec<(Step, u64)>) -> Vec<(Step, u64)> {
        let mut reserved = BTreeSet::new();
        let try_begin = |(step, rate): &mut (Step, u64)| {
            let (cost, servers) = (StepCost::of(step, *rate), step.servers());
            let queue_key = |server: &str| (server.to_owned(), cost.queue);
            if self.volumes.contains_key(&step.volume()) || servers.iter().any(|it| reserved.contains(&queue_key(it))) {
                return false;
            }
            let too_busy = servers.into_iter().filter(|server| !self.has_capacity(server, cost));
            reserved.extend(too_busy.map(queue_key));
            self.begin(step, *rate)
        };
        steps.extract_if(.., try_begin).collect()
    }

    fn has_capacity(&self, server: &str, cost: StepCost) -> bool {
        let load = self.load.get(&(server.to_owned(), cost.queue));
        load.copied().unwrap_or_default() + cost.units <= CAPACITY
    }

    /// Releases the server capacity of a finished step.
    pub fn end(&mut self, step: &Step) {
        let Some(cost) = self.volumes.get(&step.volume()) else {
            return;
        };
        for server in step.servers() {
            if let Some(load) = self.load.get_mut(&(server.to_owned(), cost.queue)) {
                *load = load.saturating_sub(cost.units);
            }
        }
    }

    /// Allows another step for a volume, once the result of its last one has been observed.
    pub fn release(&mut self, volume: VolumeId) {
        self.volumes.remove(&volume);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copy(volume: VolumeId, rate: u64) -> (Step, u64) {
        let (from, to, size) = ("a".to_owned(), "b".to_owned(), 1);
        (Step::Copy { volume, from, to, size }, rate)
    }

    #[test]
    fn a_server_has_one_copy_with_a_budget_or_two_without() {
        for (rate, expected) in [(1, 1), (0, 2)] {
            let mut copies = (0..3).map(|volume| copy(volume, rate)).collect();
            assert_eq!(RepairLimiter::default().begin_all(&mut copies).len(), expected);
        }
    }

    #[test]
    fn copies_do_not_overtake_a_step_that_needs_the_whole_server() {
        let mut busy = RepairLimiter::default();
        let running = busy.begin_all(&mut vec![copy(1, 0)]);
        let holders = vec!["a".to_owned(), "b".to_owned()];
        let whole = (Step::Reconcile { volume: 2, holders }, 0);
        let mut waiting = vec![whole.clone(), copy(3, 0)];
        assert_eq!(busy.begin_all(&mut waiting), []);
        busy.end(&running[0].0);
        assert_eq!(busy.begin_all(&mut waiting), [whole]);
    }

    /// Volumes with a single copy must not wait for minutes behind one of a bucket with `--rate 1`.
    #[test]
    fn a_slow_copy_holds_up_only_those_of_its_budget() {
        let mut busy = RepairLimiter::default();
        assert!(busy.begin(&copy(1, 1).0, 1));
        let mut waiting = vec![copy(2, 1), copy(3, 50), copy(4, 0)];
        assert_eq!(busy.begin_all(&mut waiting), [copy(3, 50), copy(4, 0)]);
    }

    #[test]
    fn a_volume_gets_another_step_only_from_a_survey_after_its_last() {
        let holders = vec!["a".to_owned(), "b".to_owned()];
        let (mut busy, step) = (RepairLimiter::default(), Step::Reconcile { volume: 1, holders });
        for _ in 0..2 {
            assert!(busy.begin(&step, 0));
            busy.end(&step);
            assert!(!busy.begin(&step, 0));
            busy.release(1);
        }
    }
}
