//! Commands that change ACL users. They go to every node, and return once the nodes' agents have recorded them.
//!
//! Agents order changes by when they observe them (docs/decisions/redis-failover.md). If the reply came sooner, a slow agent could
//! observe this change after a later one on another node, and revert that one.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{join, join_all};
use tokio::time::{sleep, timeout};

use super::Session;
use crate::dial::NodeConnection;
use crate::node::Node;
use crate::ticket::Destination;
use crate::wire::compose::error;
use crate::wire::frame::is_error;
use crate::wire::request::Request;

/// Timeout for a replica or an agent that does not respond. It gets the change from the other agents later.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);
const CHECK_EVERY: Duration = Duration::from_millis(50);

/// Whether a request changes ACL users.
pub(super) fn changes_users(request: &Request) -> bool {
    request.arg_is(0, "acl")
        && ["setuser", "deluser", "load"]
            .iter()
            .any(|word| request.arg_is(1, word))
}

impl Session {
    /// Returns the first error of a master, or else the first master's reply.
    pub(super) async fn change_users(&self, request: &Request) -> Bytes {
        let map = Arc::clone(&self.pool.cluster.map());
        let mut destinations: Vec<Destination> = map.one_slot_per_master().into_iter().map(Destination::Slot).collect();
        if destinations.is_empty() {
            destinations.push(self.any_master());
        }
        let masters = destinations
            .iter()
            .map(|destination| self.change_master(destination, request));
        let replicas = map
            .replicas()
            .iter()
            .map(|node| timeout(RECORD_TIMEOUT, self.change_replica(node, request)));
        let (replies, _) = join(join_all(masters), join_all(replicas)).await;
        let reply = replies.iter().find(|reply| is_error(reply)).or_else(|| replies.first());
        reply
            .cloned()
            .unwrap_or_else(|| error("CLUSTERDOWN no master is known"))
    }

    async fn change_master(&self, destination: &Destination, request: &Request) -> Bytes {
        match self.request_dedicated(destination, &request.bytes).await {
            Ok((connection, reply)) if !is_error(&reply) => {
                timeout(RECORD_TIMEOUT, self.until_recorded(&connection.node))
                    .await
                    .ok();
                reply
            }
            Ok((_, refusal)) | Err(refusal) => refusal,
        }
    }

    async fn change_replica(&self, node: &Arc<Node>, request: &Request) -> Option<()> {
        let tls = self.pool.cluster.tls();
        let connection = NodeConnection::open(tls.as_ref(), node, &self.pool.login, RECORD_TIMEOUT).await;
        let reply = connection.ok()?.round_trip(&request.bytes).await.ok()?;
        if is_error(&reply) {
            return None;
        }
        self.until_recorded(node).await
    }

    /// Waits until the node's agent has read its ACL users in a poll that starts after this call; `user_polls` counts
    /// those polls. Returns `None` if no agent records the node's users.
    async fn until_recorded(&self, node: &Node) -> Option<()> {
        let polls = async || {
            let cluster = &self.pool.cluster;
            let read = cluster.query(&node.address, |mut peer| async move { peer.user_polls().await });
            read.await.ok().flatten()
        };
        // The next poll to end may have started already.
        let wanted = polls().await?.saturating_add(2);
        loop {
            sleep(CHECK_EVERY).await;
            if polls().await? >= wanted {
                return Some(());
            }
        }
    }
}
