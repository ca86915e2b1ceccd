//! The state that survives every crash: the Raft log, and the record of acknowledged writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_model::mariadb::State;
use quorate_model::{Command, FORMAT};

use super::event::CommittedState;
use crate::Breach;
use crate::kernel::clock::Micros;

/// The Raft state, modelled once for all voters.
#[derive(Debug)]
pub(crate) struct Raft {
    pub(crate) term: u64,
    pub(crate) leader: Option<usize>,
    /// The committed state after each log entry, starting with the empty state.
    pub(crate) states: Vec<CommittedState>,
    pub(crate) index: u64,
    pub(crate) pending: Vec<Command>,
    /// When the leader last reached a quorum.
    pub(crate) quorum_at: Micros,
    /// The randomised election timeout; zero until it is drawn.
    pub(crate) election_timeout: Micros,
}

impl Default for Raft {
    fn default() -> Self {
        Self {
            term: 0,
            leader: None,
            states: vec![Arc::new(State {
                format: FORMAT,
                ..State::default()
            })],
            index: 0,
            pending: Vec::new(),
            quorum_at: 0,
            election_timeout: 0,
        }
    }
}

impl Raft {
    /// The latest committed state, whether or not any supervisor has applied it.
    pub(crate) fn committed_state(&self) -> &CommittedState {
        &self.states[self.states.len() - 1]
    }

    pub(crate) const fn committed(&self) -> usize {
        self.states.len() - 1
    }
}

/// The history against which the invariants are checked.
#[derive(Debug, Default)]
pub(crate) struct Oracle {
    pub(crate) breach: Option<Breach>,
    /// Every write that was acknowledged to a client, in order of time.
    pub(crate) acknowledged: Vec<AcknowledgedWrite>,
    /// The time of the first acknowledged write of each epoch.
    pub(crate) first_write_at: BTreeMap<u64, Micros>,
    /// For each epoch, the transactions that its primary was elected with, from sequence number to `uid`.
    pub(crate) elected: BTreeMap<u64, BTreeMap<u64, u64>>,
}

/// A write that was acknowledged to a client.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AcknowledgedWrite {
    pub(crate) at: Micros,
    pub(crate) seq: u64,
    pub(crate) uid: u64,
}

impl Oracle {
    /// The transactions that the primary of an epoch started from.
    pub(crate) fn history_of(&self, epoch: u64) -> BTreeSet<u64> {
        self.elected
            .get(&epoch)
            .into_iter()
            .flat_map(BTreeMap::values)
            .copied()
            .collect()
    }
}
