//! Reads that a replica may answer.
//!
//! If a replica finds nothing, the master is asked (docs/decisions/redis-replies.md). So such a read must have one key and a reply that shows its absence,
//! and the client's next write to that slot must not get to the master first.

use std::collections::VecDeque;

use quorate_model::redis::{Command, Find};

use super::Session;
use crate::ticket::Place;
use crate::wire::request::Request;
use crate::wire::slot;

/// A store's reads that may still go to the master, the oldest first: the number and the slot of each.
#[derive(Debug, Default)]
pub(super) struct NearReads(VecDeque<(u64, u16)>);

impl NearReads {
    /// All requests before `next` are answered.
    pub(super) fn forget_before(&mut self, next: u64) {
        while self.0.pop_front_if(|(number, _)| *number < next).is_some() {}
    }
}

impl Session {
    /// Who answers a command with so many `keys` of one slot. It is the next request to be numbered.
    pub(super) fn place(&mut self, command: &Command, slot: u16, keys: usize) -> Place {
        // `WATCH` does not see a write from before it, which a replica may still lack.
        if !command.reads || !self.replica_reads.allows(self.read_only) || self.transaction.is_watching() {
            return Place::Slot(slot);
        }
        if self.patience.is_none() {
            // Scripts count their keys, and may reply anything.
            if keys > 1
                || command
                    .keys
                    .iter()
                    .any(|spec| matches!(spec.find, Find::Counted { .. }))
            {
                return Place::Slot(slot);
            }
            self.near_reads.0.push_back((self.replies.end(), slot));
        }
        Place::Near(slot)
    }

    /// Whether a request could change what one of those reads finds at the master.
    pub(super) fn overtakes_read(&mut self, command: &Command, request: &Request) -> bool {
        if self.near_reads.0.is_empty() || command.reads {
            return false;
        }
        command.keys_of(request, &mut self.keys);
        let mut slots = self.keys.iter().filter_map(|at| request.get(*at)).map(slot);
        self.keys.is_empty() || slots.any(|slot| self.near_reads.0.iter().any(|(_, read)| *read == slot))
    }
}
