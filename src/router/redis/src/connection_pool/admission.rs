//! Admission control for `durability: replicated`. A write is parked while its master has no replica that is in sync
//! and eligible for promotion. Otherwise it is sent, and its reply waits in the master's replication barrier.

use std::sync::Arc;

use super::ConnectionPool;
use crate::durability::{DurabilityRule, Waiter, monitor};
use crate::lock::locked;
use crate::map::SlotMap;
use crate::replies::Reply;
use crate::ticket::{ParkReason, RoutedRequest};
use crate::wire::frame::text;
use crate::wire::server_error::{ServerError, is_write_refused};

impl ConnectionPool {
    /// Returns the request if it may be sent to the master at `address`. Otherwise parks or refuses it.
    pub(super) fn require_eligible_replica(
        &self,
        map: &SlotMap,
        address: &str,
        mut routed: RoutedRequest,
    ) -> Option<RoutedRequest> {
        let writes = routed.durability == DurabilityRule::Write;
        if let Some(replication_barrier) = map.replication_barrier(address) {
            routed.replication_barrier = writes.then(|| replication_barrier.clone());
            return Some(routed);
        }
        let client = routed
            .recipient
            .replies()
            .map_or(0, |replies| Arc::as_ptr(replies).addr());
        if writes {
            self.wake_replication_monitor(address);
            if self.clock.now() >= routed.deadline {
                self.metrics.unreplicated.increment(1);
                self.report_failure(&routed);
                routed.refuse(&self.cluster.replication_monitors.refusal(address));
                return None;
            }
            locked(&self.clients_awaiting_replica).insert(client);
        } else if !locked(&self.clients_awaiting_replica).contains(&client) {
            return Some(routed);
        }
        self.park_for(routed, ParkReason::NoReplica);
        None
    }

    /// Starts the task that polls the replicas of the master at `address`, or makes it poll now, because a write waits
    /// for one.
    pub(crate) fn wake_replication_monitor(&self, address: &str) {
        if let Some(replication_barrier) = self
            .cluster
            .replication_monitors
            .wake_or_register(address, &self.metrics)
        {
            self.tasks.spawn(monitor::run(
                self.cluster.clone(),
                replication_barrier,
                self.stop.clone(),
            ));
        }
    }

    /// Whether `reply` is an `ASK` that a replicated write cannot follow yet.
    pub(crate) fn awaits_importer(&self, routed: &RoutedRequest, reply: &[u8]) -> bool {
        let Some(ServerError::Ask(address)) = ServerError::of(reply) else {
            return false;
        };
        if routed.durability != DurabilityRule::Write || !routed.is_redirected(reply) {
            return false;
        }
        let must_wait = self.cluster.map().replication_barrier(address).is_none() && self.clock.now() < routed.deadline;
        if must_wait {
            self.wake_replication_monitor(address);
        }
        must_wait
    }

    /// Forwards the reply to a request that may have been executed. The reply to a replicated write is withheld until
    /// it is confirmed.
    pub(super) fn finish(&self, mut routed: RoutedRequest, reply: Reply<'_>) {
        let Some(replication_barrier) = routed.replication_barrier.take() else {
            return routed.answer(reply);
        };
        if is_write_refused(reply.bytes()) && self.scripts.had_no_effect(&routed.request, reply.bytes()) {
            return routed.refuse(&String::from_utf8_lossy(text(reply.bytes()).unwrap_or_default()));
        }
        routed.clear_parked();
        replication_barrier.withhold(Waiter::Shared(routed.recipient), reply.into_owned(), self.clock.now());
    }
}
