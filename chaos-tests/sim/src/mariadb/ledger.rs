//! What outlives every host: the agreed log, and what clients were promised.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_model::mariadb::State;
use quorate_model::{Command, FORMAT};

use super::event::Agreed;
use crate::Breach;
use crate::kernel::clock::Micros;

/// What the voters share.
#[derive(Debug)]
pub(crate) struct Raft {
    pub(crate) term: u64,
    pub(crate) leader: Option<usize>,
    /// The agreed state after each committed command; the first is the empty one.
    pub(crate) states: Vec<Agreed>,
    pub(crate) index: u64,
    pub(crate) pending: Vec<Command>,
    /// When a quorum last answered the leader.
    pub(crate) quorum_at: Micros,
    pub(crate) patience: Micros,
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
            patience: 0,
        }
    }
}

impl Raft {
    /// What is agreed, whoever knows it already.
    pub(crate) fn agreed(&self) -> &Agreed {
        &self.states[self.states.len() - 1]
    }

    pub(crate) const fn committed(&self) -> usize {
        self.states.len() - 1
    }
}

/// What is known of the truth.
#[derive(Debug, Default)]
pub(crate) struct Oracle {
    pub(crate) breach: Option<Breach>,
    /// Every write that a client was told is done.
    pub(crate) promised: Vec<Promise>,
    /// The first such write of each epoch.
    pub(crate) first: BTreeMap<u64, Micros>,
    /// The history that each elected primary started from.
    pub(crate) elected: BTreeMap<u64, BTreeMap<u64, u64>>,
}

/// A write that a client was told is done.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Promise {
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
