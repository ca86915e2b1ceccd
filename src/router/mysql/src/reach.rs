//! Probes the other nodes while the primary is unreachable, so that the supervisors switch over only to a node that
//! this router can dial.
//!
//! Ordinary traffic does not show that, because replica connections are long-lived and outlast a fault that blocks new
//! ones.
//!
//! A probe opens the kind of connection that is used for requests about accounts.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::clock::Clock;
use quorate_model::mariadb::{Endpoint, RouteTable};
use quorate_model::{Epoch, NodeId};
use quorate_router_core::route::{Access, Route};
use tokio::sync::watch;
use tokio::time::sleep;

use super::agent_proxy::RouterIdentity;

/// The pause between rounds. Several fit into the ten seconds that the supervisors wait before a handover.
const PROBE_EVERY: Duration = Duration::from_secs(1);

/// Publishes the nodes that passed the last two rounds. Runs until it is dropped.
pub async fn probe_alternatives(
    identity: Arc<RouterIdentity>,
    routes: watch::Receiver<Route>,
    alternatives: watch::Sender<BTreeSet<NodeId>>,
) {
    let mut previous = BTreeSet::new();
    loop {
        sleep(PROBE_EVERY).await;
        let table = routes.borrow().table().cloned();
        let Some(table) = table else { continue };
        let reached = round(&identity, &table).await.unwrap_or_default();
        alternatives.send_replace(&reached & &previous);
        previous = reached;
    }
}

/// The nodes that accept a new connection, if the primary does not.
async fn round(identity: &RouterIdentity, table: &RouteTable) -> Option<BTreeSet<NodeId>> {
    let unreachable = identity.dial_failures.unreachable(Clock.now());
    let primary = table
        .writable
        .as_ref()
        .filter(|it| unreachable.contains_key(&it.node))?;
    // `standby` lists the nodes that currently serve no reads.
    let others = table
        .readable
        .iter()
        .chain(&table.standby)
        .filter(|it| it.node != primary.node);
    let reached = join_all(others.map(|endpoint| probe(identity, endpoint, table.epoch, Access::Read))).await;
    // The primary comes last, so that the end of a general outage does not look like a fault of the primary alone.
    let still_fails = probe(identity, primary, table.epoch, Access::Write).await.is_none();
    still_fails.then(|| reached.into_iter().flatten().collect())
}

/// Probes with a connection that ends at the agent, so that the server counts no aborted login.
async fn probe(identity: &RouterIdentity, endpoint: &Endpoint, epoch: Epoch, access: Access) -> Option<NodeId> {
    match identity.accounts(endpoint, epoch, access).await {
        Err(error) if error.is_persistent() => None,
        _ => Some(endpoint.node.clone()),
    }
}
