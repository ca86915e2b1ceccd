//! `durability: replicated` for writes on a dedicated connection: blocking commands and watched transactions.
//!
//! A write that no replica has confirmed fails with `UNCERTAIN`, because a failover may lose it.

use std::sync::Arc;

use bytes::Bytes;
use quorate_router_core::config::Durability;
use tokio::sync::oneshot;
use tokio::time::sleep;

use super::Session;
use super::dedicated_connection::RETRY;
use crate::durability::{DurabilityRule, ReplicationBarrier, Waiter, may_write};
use crate::node::Node;
use crate::wire::compose::{error, nil, null_array};
use crate::wire::frame::is_error;
use crate::wire::request::Request;

impl Session {
    /// The durability requirement of this listener for a read or a write.
    pub(super) const fn durability_rule(&self, writes: bool) -> DurabilityRule {
        match self.durability {
            Durability::Asynchronous => DurabilityRule::Off,
            Durability::Replicated if writes => DurabilityRule::Write,
            Durability::Replicated => DurabilityRule::Read,
        }
    }

    pub(super) fn writes(&self, request: &Request) -> bool {
        let commands = self.pool.cluster.commands();
        let known = commands.as_ref().and_then(|commands| commands.find(request.name()));
        known.is_none_or(|known| may_write(known.command(request), request))
    }

    /// The replication barrier that must confirm a request to `node`, if any. An error is the reply for a write that
    /// cannot be sent now, as when the master has no replica that is in sync and eligible for promotion.
    pub(super) fn require_eligible_replica(
        &self,
        node: &Node,
        writes: bool,
    ) -> Result<Option<Arc<ReplicationBarrier>>, Bytes> {
        if self.durability_rule(writes) != DurabilityRule::Write {
            return Ok(None);
        }
        let cluster = &self.pool.cluster;
        if let Some(replication_barrier) = cluster.map().replication_barrier(&node.address) {
            return Ok(Some(replication_barrier.clone()));
        }
        self.pool.wake_replication_monitor(&node.address);
        Err(error(&cluster.replication_monitors.refusal(&node.address)))
    }

    /// As `require_eligible_replica`, but waits for up to `wait_ms` while `node` is a master.
    pub(super) async fn await_eligible_replica(
        &self,
        node: &Node,
        writes: bool,
    ) -> Result<Option<Arc<ReplicationBarrier>>, Bytes> {
        let until = self.deadline(self.pool.clock.now());
        loop {
            let result = self.require_eligible_replica(node, writes);
            if result.is_ok() || self.pool.clock.now() >= until || !self.pool.cluster.map().has_master(node) {
                return result;
            }
            sleep(RETRY).await;
        }
    }

    /// Returns `reply` once its write is replicated, or else `UNCERTAIN`. A timeout, an aborted transaction and an error wrote nothing.
    pub(super) async fn await_replication(
        &self,
        replication_barrier: Option<Arc<ReplicationBarrier>>,
        reply: Bytes,
    ) -> Bytes {
        let is_nil = [nil(self.protocol()), null_array(self.protocol())].contains(&reply);
        let Some(replication_barrier) = replication_barrier.filter(|_| !is_nil && !is_error(&reply)) else {
            return reply;
        };
        let (sender, confirmed) = oneshot::channel();
        replication_barrier.withhold(Waiter::Dedicated(sender), reply, self.pool.clock.now());
        let stopped = |_| error("UNCERTAIN the router stopped before a replica confirmed the command");
        confirmed.await.unwrap_or_else(stopped)
    }
}
