//! Which steps can run at the same time.

use std::collections::{BTreeMap, BTreeSet};

use super::{Step, VolumeId};

/// What a server can do at a time. A copy takes all of it; putting a copy aside reads indexes and takes one part.
const CAPACITY: usize = 8;

/// The servers that are at work in one round of repairs.
#[derive(Debug, Clone, Default)]
pub struct Busy {
    load: BTreeMap<String, usize>,
    /// A second step for one of these was planned without the result of the first. With the share that the first has taken.
    volumes: BTreeMap<VolumeId, usize>,
    /// The volumes of the steps that have ended, in that order, and how many of them are released.
    ended: Vec<VolumeId>,
    released: usize,
}

impl Busy {
    /// Notes a step as begun, unless one of its servers is busy or its volume has had a step and is not [released](Self::release).
    pub fn begin(&mut self, step: &Step) -> bool {
        self.take(step, share(step))
    }

    /// Takes out of `steps` those that can be begun, and notes them. With each comes the most that it may copy a second; 0: no limit.
    ///
    /// Two copies without a limit share a server: one alone leaves the disk idle while it is sent, and the network while it is synced.
    /// A server that is too busy for one step begins no later one, or copies would keep it half busy for ever.
    pub fn begin_all(&mut self, steps: &mut Vec<(Step, u64)>) -> Vec<(Step, u64)> {
        let mut awaited = BTreeSet::new();
        let begins = |(step, rate): &mut (Step, u64)| {
            let is_shared = matches!(step, Step::Copy { .. }) && *rate == 0;
            let (share, servers) = (if is_shared { CAPACITY / 2 } else { share(step) }, step.servers());
            if self.volumes.contains_key(&step.volume()) || servers.iter().any(|it| awaited.contains(*it)) {
                return false;
            }
            let too_busy = servers.into_iter().filter(|server| !self.has_time(server, share));
            awaited.extend(too_busy.map(str::to_owned));
            self.take(step, share)
        };
        steps.extract_if(.., begins).collect()
    }

    fn has_time(&self, server: &str, share: usize) -> bool {
        self.load.get(server).copied().unwrap_or_default() + share <= CAPACITY
    }

    fn take(&mut self, step: &Step, share: usize) -> bool {
        let servers = step.servers();
        if !servers.iter().all(|server| self.has_time(server, share)) || self.volumes.contains_key(&step.volume()) {
            return false;
        }
        self.volumes.insert(step.volume(), share);
        for server in servers {
            *self.load.entry(server.to_owned()).or_default() += share;
        }
        true
    }

    /// Frees the servers of a step that was begun.
    pub fn end(&mut self, step: &Step) {
        self.ended.push(step.volume());
        let share = self.volumes.get(&step.volume()).copied().unwrap_or_default();
        for server in step.servers() {
            if let Some(load) = self.load.get_mut(server) {
                *load = load.saturating_sub(share);
            }
        }
    }

    /// Further steps are planned with the results of the first `count` that have ended.
    pub fn release(&mut self, count: usize) {
        for volume in self.ended.iter().take(count).skip(self.released) {
            self.volumes.remove(volume);
        }
        self.released = self.released.max(count);
    }
}

const fn share(step: &Step) -> usize {
    match step {
        Step::PutAside { .. } => 1,
        Step::Copy { .. }
        | Step::Raise { .. }
        | Step::Reconcile { .. }
        | Step::Replace { .. }
        | Step::Restore { .. } => CAPACITY,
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
        let mut waiting = vec![copy(2, 1), copy(3, 0)];
        assert_eq!(busy.begin_all(&mut waiting), []);
        busy.end(&running[0].0);
        assert_eq!(busy.begin_all(&mut waiting), [copy(2, 1)]);
    }

    #[test]
    fn a_volume_gets_another_step_only_from_a_look_after_its_last() {
        let holders = vec!["a".to_owned(), "b".to_owned()];
        let (mut busy, step) = (Busy::default(), Step::Reconcile { volume: 1, holders });
        for ended in 0..2 {
            assert!(busy.begin(&step));
            busy.end(&step);
            busy.release(ended);
            assert!(!busy.begin(&step));
            busy.release(ended + 1);
        }
    }
}
