//! Decides which reads a replica may serve.
//!
//! Except on the `redis.cache` listener, whose sessions have `deadlines`, a read for which the replica finds nothing is
//! repeated on the master (docs/decisions/redis-replies.md). So it must have one key and a reply that shows whether the
//! key exists, and the client's next write to that slot must not reach the master first.

use std::collections::VecDeque;

use quorate_model::redis::{Command, FindKeys};

use super::Session;
use crate::ticket::Destination;
use crate::wire::request::Request;
use crate::wire::slot;

/// Replica reads that may still be repeated on the master, oldest first, as request number and slot.
#[derive(Debug, Default)]
pub(super) struct PendingReplicaReads(VecDeque<(u64, u16)>);

impl PendingReplicaReads {
    /// Drops the reads before the request `next`, which are answered.
    pub(super) fn forget_before(&mut self, next: u64) {
        while self.0.pop_front_if(|(number, _)| *number < next).is_some() {}
    }
}

impl Session {
    /// Chooses the destination of a command with `keys` keys in one slot. Must be called before the request gets its
    /// number.
    pub(super) fn choose_destination(&mut self, command: &Command, slot: u16, keys: usize) -> Destination {
        // `WATCH` does not detect an earlier write, which a replica may still lack.
        if !command.reads || !self.replica_reads.allows(self.read_only) || self.transaction.is_watching() {
            return Destination::Slot(slot);
        }
        if self.deadlines.is_none() {
            // Commands with a key count, such as scripts, may return any reply.
            if keys > 1
                || command
                    .keys
                    .iter()
                    .any(|spec| matches!(spec.find, FindKeys::KeyNum { .. }))
            {
                return Destination::Slot(slot);
            }
            self.pending_replica_reads
                .0
                .push_back((self.replies.next_number(), slot));
        }
        Destination::ReplicaOf(slot)
    }

    /// Whether a request could change the result of a pending read that is repeated on the master.
    pub(super) fn overtakes_read(&mut self, command: &Command, request: &Request) -> bool {
        if self.pending_replica_reads.0.is_empty() || command.reads {
            return false;
        }
        command.keys_of(request, &mut self.keys);
        let mut slots = self.keys.iter().filter_map(|at| request.get(*at)).map(slot);
        self.keys.is_empty() || slots.any(|slot| self.pending_replica_reads.0.iter().any(|(_, read)| *read == slot))
    }
}
