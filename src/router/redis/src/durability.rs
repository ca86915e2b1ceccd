//! `durability: replicated`: the reply to a write is withheld until the master's replicas have it.
//!
//! ```text
//!   write ─► admitted by the map? ─► master ─► reply ─► Barrier ─► client
//!                     ▲                                    ▲ releases a batch
//!                     └──────── monitor: the master's offset, then each replica's ─► rule
//! ```
//!
//! The first write to a master starts its monitor. Which masters admit writes is part of the slot map, because a client's unanswered
//! requests all go by one map and so keep their order. The safety argument is in docs/decisions/redis-replies.md.

mod barrier;
mod monitor;
pub mod rule;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use quorate_model::redis::Command;

use super::connection_pool::{ConnectionPool, locked};
use super::wire::request::Request;
pub(crate) use barrier::{Barrier, Waiter};
use rule::Blocker;

/// The masters that admit replicated writes, by address.
pub(crate) type Barriers = BTreeMap<String, Arc<Barrier>>;

/// What a listener's durability requires of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Guard {
    /// Nothing: the listener is asynchronous.
    Off,
    /// It must not overtake a write that waits for a replica.
    Read,
    /// It must be replicated before its reply.
    Write,
}

/// Whether a master admits replicated writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Admission {
    /// It is not known to be a master.
    Unknown,
    Open,
    Blocked(Blocker),
}

/// The running monitors, by the master's address.
#[derive(Debug, Default)]
pub(crate) struct Monitors(Mutex<BTreeMap<String, (Arc<Barrier>, Admission)>>);

impl Monitors {
    /// The barriers of the masters that admit writes, for the next slot map.
    pub(crate) fn open_barriers(&self) -> Barriers {
        let all = locked(&self.0);
        let open = all.iter().filter(|(_, (_, admission))| *admission == Admission::Open);
        open.map(|(address, (barrier, _))| (address.clone(), barrier.clone()))
            .collect()
    }

    /// A write waits for admission at `address`. Starts its monitor, or makes it poll now.
    pub(crate) fn request(&self, address: &str, pool: &ConnectionPool) {
        let mut all = locked(&self.0);
        if let Some((barrier, _)) = all.get(address) {
            return barrier.wake.notify_one();
        }
        let barrier = Arc::new(Barrier::new(address.to_owned(), pool.metrics.clone()));
        all.insert(address.to_owned(), (barrier.clone(), Admission::Unknown));
        drop(all);
        pool.tasks
            .spawn(monitor::run(pool.cluster.clone(), barrier, pool.stop.clone()));
    }

    /// The error for a write that was not admitted in time.
    pub(crate) fn refusal(&self, address: &str) -> String {
        match locked(&self.0).get(address) {
            Some((_, Admission::Blocked(blocker))) => format!(
                "NOREPLICAS master {address} cannot take writes with `durability: replicated`: {blocker}. See `quorate status`"
            ),
            _ => format!(
                "CLUSTERDOWN master {address} did not report its replicas within `redis.wait_ms`. See `quorate status`"
            ),
        }
    }

    /// Records a master's admission state. Returns whether it changed.
    fn set(&self, address: &str, admission: Admission) -> bool {
        let mut all = locked(&self.0);
        all.get_mut(address)
            .is_some_and(|(_, present)| std::mem::replace(present, admission) != admission)
    }
}

/// Whether a command may change data. Scripts are flagged neither as reads nor as writes, but they have a key specification.
pub(crate) fn may_write(command: &Command, request: &Request) -> bool {
    command.writes || (!command.reads && !command.keys.is_empty() && !request.arg_is(0, "spublish"))
}
