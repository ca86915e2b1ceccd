//! Which steps can run at the same time.

use std::collections::{BTreeMap, BTreeSet};

use super::{Step, VolumeId};

/// What a server can do at a time in one queue. Putting a copy aside reads indexes and takes one part.
const CAPACITY: usize = 8;

/// Steps wait only for those of the same queue, so that what is slow by choice holds up no repair of another bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Queue {
    /// Repairs without a limit.
    Repairs,
    /// Further copies for a policy, without a limit.
    Raises,
    /// All that may copy so many bytes a second.
    Budget(u64),
}

/// What a step takes of each of its servers.
#[derive(Debug, Clone, Copy)]
struct Share {
    queue: Queue,
    parts: usize,
}

impl Share {
    /// Two copies without a limit share a server: one alone leaves the disk idle while it is sent, and the network while it is synced.
    const fn of(step: &Step, rate: u64) -> Self {
        let (queue, parts) = match (step, rate) {
            (Step::PutAside { .. }, _) => (Queue::Repairs, 1),
            (_, 1..) => (Queue::Budget(rate), CAPACITY),
            (Step::Copy { .. }, 0) => (Queue::Repairs, CAPACITY / 2),
            (Step::Raise { .. }, 0) => (Queue::Raises, CAPACITY),
            (Step::Reconcile { .. } | Step::Replace { .. } | Step::Restore { .. }, 0) => (Queue::Repairs, CAPACITY),
        };
        Self { queue, parts }
    }
}

/// The servers that are at work in one round of repairs.
#[derive(Debug, Clone, Default)]
pub struct Busy {
    load: BTreeMap<(String, Queue), usize>,
    /// A second step for one of these was planned without the result of the first. With the share that the first has taken.
    volumes: BTreeMap<VolumeId, Share>,
}

impl Busy {
    /// Notes a step as begun, unless one of its servers is busy or its volume has had a step and is not [released](Self::release).
    /// `rate`: the most that it may copy in bytes a second; 0: no limit.
    pub fn begin(&mut self, step: &Step, rate: u64) -> bool {
        let (share, servers) = (Share::of(step, rate), step.servers());
        if !servers.iter().all(|server| self.has_time(server, share)) || self.volumes.contains_key(&step.volume()) {
            return false;
        }
        self.volumes.insert(step.volume(), share);
        for server in servers {
            *self.load.entry((server.to_owned(), share.queue)).or_default() += share.parts;
        }
        true
    }

    /// Takes out of `steps` those that can be [begun](Self::begin) at their rates, and notes them.
    ///
    /// A server that is too busy for one step begins no later one of that queue, or copies would keep it half busy for ever.
    pub fn begin_all(&mut self, steps: &mut Vec<(Step, u64)>) -> Vec<(Step, u64)> {
        let mut awaited = BTreeSet::new();
        let begins = |(step, rate): &mut (Step, u64)| {
            let (share, servers) = (Share::of(step, *rate), step.servers());
            let at = |server: &str| (server.to_owned(), share.queue);
            if self.volumes.contains_key(&step.volume()) || servers.iter().any(|it| awaited.contains(&at(it))) {
                return false;
            }
            let too_busy = servers.into_iter().filter(|server| !self.has_time(server, share));
            awaited.extend(too_busy.map(at));
            self.begin(step, *rate)
        };
        steps.extract_if(.., begins).collect()
    }

    fn has_time(&self, server: &str, share: Share) -> bool {
        let load = self.load.get(&(server.to_owned(), share.queue));
        load.copied().unwrap_or_default() + share.parts <= CAPACITY
    }

    /// Frees the servers of a step that was begun.
    pub fn end(&mut self, step: &Step) {
        let Some(share) = self.volumes.get(&step.volume()) else {
            return;
        };
        for server in step.servers() {
            if let Some(load) = self.load.get_mut(&(server.to_owned(), share.queue)) {
                *load = load.saturating_sub(share.parts);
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
            assert_eq!(Busy::default().begin_all(&mut copies).len(), expected);
        }
    }

    #[test]
    fn copies_do_not_overtake_a_step_that_needs_the_whole_server() {
        let mut busy = Busy::default();
        let running = busy.begin_all(&mut vec![copy(1, 0)]);
        let holders = vec!["a".to_owned(), "b".to_owned()];
        let whole = (Step::Reconcile { volume: 2, holders }, 0);
        let mut waiting = vec![whole.clone(), copy(3, 0)];
        assert_eq!(busy.begin_all(&mut waiting), []);
        busy.end(&running[0].0);
        assert_eq!(busy.begin_all(&mut waiting), [whole]);
    }

    /// Volumes with a single copy waited for minutes behind one of a bucket with `--rate 1`.
    #[test]
    fn a_slow_copy_holds_up_only_those_of_its_budget() {
        let mut busy = Busy::default();
        assert!(busy.begin(&copy(1, 1).0, 1));
        let mut waiting = vec![copy(2, 1), copy(3, 50), copy(4, 0)];
        assert_eq!(busy.begin_all(&mut waiting), [copy(3, 50), copy(4, 0)]);
    }

    #[test]
    fn a_volume_gets_another_step_only_from_a_look_after_its_last() {
        let holders = vec!["a".to_owned(), "b".to_owned()];
        let (mut busy, step) = (Busy::default(), Step::Reconcile { volume: 1, holders });
        for _ in 0..2 {
            assert!(busy.begin(&step, 0));
            busy.end(&step);
            assert!(!busy.begin(&step, 0));
            busy.release(1);
        }
    }
}
