//! Which steps can run at the same time.

use std::collections::{BTreeMap, BTreeSet};

use super::{Step, VolumeId};

/// What a server can do at a time. A copy takes all of it; putting a copy aside reads indexes and takes one part.
const CAPACITY: usize = 8;

/// The servers that are at work in one round of repairs.
#[derive(Debug, Clone, Default)]
pub struct Busy {
    load: BTreeMap<String, usize>,
    /// A second step for one of these was planned without the result of the first.
    volumes: BTreeSet<VolumeId>,
}

impl Busy {
    /// Notes a step as begun, unless one of its servers is busy or its volume has had a step in this round.
    pub fn begin(&mut self, step: &Step) -> bool {
        let servers = step.servers();
        let has_time = |server: &&str| self.load.get(*server).copied().unwrap_or_default() + share(step) <= CAPACITY;
        if !servers.iter().all(has_time) || !self.volumes.insert(step.volume()) {
            return false;
        }
        for server in servers {
            *self.load.entry(server.to_owned()).or_default() += share(step);
        }
        true
    }

    /// Frees the servers of a step that was begun.
    pub fn end(&mut self, step: &Step) {
        for server in step.servers() {
            if let Some(load) = self.load.get_mut(server) {
                *load = load.saturating_sub(share(step));
            }
        }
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
