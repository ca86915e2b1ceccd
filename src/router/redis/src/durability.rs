//! `durability: replicated`: the reply to a write is withheld until the master's replicas have it.
//!
//! ```text
//!   write ─► admitted by the map? ─► master ─► reply ─► replication barrier ─► client
//!                     ▲                                    ▲ releases a batch
//!                     └──────── monitor: the master's offset, then each replica's ─► rule
//! ```
//!
//! The first write to a master starts its monitor, which polls replication offsets. A master admits writes while it has
//! a replica that is in sync and eligible for promotion. Which masters do is part of the slot map, because a client's
//! unanswered requests all go by one map and so keep their order. The safety argument is in
//! docs/decisions/redis-replies.md.

mod barrier;
pub(crate) mod monitor;
mod monitors;
pub mod rule;

use quorate_model::redis::Command;

use super::wire::request::Request;
pub(crate) use barrier::{ReplicationBarrier, ReplicationBarriers, Waiter};
pub(crate) use monitors::ReplicationMonitors;

/// What a listener's durability requires of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DurabilityRule {
    /// Nothing: the listener is asynchronous.
    Off,
    /// It must not overtake a write that waits for a replica.
    Read,
    /// It must be replicated before its reply.
    Write,
}

/// Whether a command may change data. Scripts are flagged neither as reads nor as writes, but they have a key specification.
pub(crate) fn may_write(command: &Command, request: &Request) -> bool {
    command.writes || (!command.reads && !command.keys.is_empty() && !request.arg_is(0, "spublish"))
}
