//! Holds back replicated writes while their master has no eligible replica, and withholds the replies to the others.

use std::sync::Arc;

use super::ConnectionPool;
use crate::durability::{Guard, Waiter, monitor};
use crate::lock::locked;
use crate::map::Map;
use crate::replies::Reply;
use crate::ticket::{Cause, Ticket};
use crate::wire::frame::text;
use crate::wire::server_error::{ServerError, lacks_replicas};

impl ConnectionPool {
    /// Returns the request if it may be sent to the master at `address`. Otherwise parks or refuses it.
    pub(super) fn admit(&self, map: &Map, address: &str, mut ticket: Ticket) -> Option<Ticket> {
        let writes = ticket.guard == Guard::Write;
        if let Some(barrier) = map.barrier(address) {
            ticket.barrier = writes.then(|| barrier.clone());
            return Some(ticket);
        }
        let client = ticket.to.replies().map_or(0, |replies| Arc::as_ptr(replies).addr());
        if writes {
            self.request_admission(address);
            if self.clock.now() >= ticket.until {
                self.metrics.unreplicated.increment(1);
                ticket.refuse(&self.cluster.monitors.refusal(address));
                return None;
            }
            locked(&self.unadmitted).insert(client);
        } else if !locked(&self.unadmitted).contains(&client) {
            return Some(ticket);
        }
        self.park_for(ticket, Cause::NoReplica);
        None
    }

    /// Reports that a write waits for admission at `address`. Starts its monitor, or makes it poll now.
    pub(crate) fn request_admission(&self, address: &str) {
        if let Some(barrier) = self.cluster.monitors.wake_or_register(address, &self.metrics) {
            self.tasks
                .spawn(monitor::run(self.cluster.clone(), barrier, self.stop.clone()));
        }
    }

    /// Whether `reply` is an `ASK` that a replicated write cannot follow yet.
    pub(crate) fn awaits_importer(&self, ticket: &Ticket, reply: &[u8]) -> bool {
        let Some(ServerError::Ask(address)) = ServerError::of(reply) else {
            return false;
        };
        if ticket.guard != Guard::Write || !ticket.is_redirected(reply) {
            return false;
        }
        let waits = self.cluster.map().barrier(address).is_none() && self.clock.now() < ticket.until;
        if waits {
            self.request_admission(address);
        }
        waits
    }

    /// Forwards the reply to a request that may have been executed. The reply to a replicated write is withheld until
    /// it is confirmed.
    pub(super) fn finish(&self, mut ticket: Ticket, reply: Reply<'_>) {
        let Some(barrier) = ticket.barrier.take() else {
            return ticket.answer(reply);
        };
        if lacks_replicas(reply.bytes()) && self.scripts.had_no_effect(&ticket.request, reply.bytes()) {
            return ticket.refuse(&String::from_utf8_lossy(text(reply.bytes()).unwrap_or_default()));
        }
        ticket.release();
        barrier.withhold(Waiter::Shared(ticket.to), reply.keep(), self.clock.now());
    }
}
