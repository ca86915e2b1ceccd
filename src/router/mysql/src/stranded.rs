//! Detects a router that lost the supervisors during a failover.
//!
//! Such a router has a route table without a primary and would never dial again, so no component could tell that it
//! still runs. It therefore probes the agents' proxies that it knows, by connecting for writing in the table's epoch,
//! to learn whether they have moved to a later one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_model::Epoch;
use quorate_model::mariadb::Endpoint;
use quorate_router_core::route::{Access, Route};
use tokio::sync::watch;
use tokio::time::sleep;

use super::agent_proxy::{AgentProxyError, RouterIdentity};

/// Far longer than a failover takes.
const PROBE_INTERVAL: Duration = Duration::from_secs(3);

/// Probes the known proxies while no primary is open. Runs until the route channel closes.
pub async fn watch_proxies(identity: Arc<RouterIdentity>, mut routes: watch::Receiver<Route>) {
    let mut endpoints = BTreeMap::new();
    loop {
        let route = routes.borrow_and_update().clone();
        // A new table shows that the supervisors reach this router again.
        identity.refusals.clear();
        // Collected over all tables, because the last open one may name only the primary that has died.
        let named = route.readable().iter().chain(route.primary_or_elected());
        endpoints.extend(named.map(|endpoint| (endpoint.node.clone(), endpoint.clone())));
        let probes = endpoints.values().filter(|_| !route.is_open());
        let probes: Vec<_> = probes
            .map(|endpoint| probe(&identity, endpoint, route.epoch()))
            .collect();
        let any = !probes.is_empty();
        tokio::select! {
            changed = routes.changed() => if changed.is_err() { return },
            _never = join_all(probes), if any => {}
        }
    }
}

/// Probes one proxy. Once it is ahead of the table, it is dialled with an ended epoch. Its agent then reports the
/// refusals, which also make this router unready, as if its table named a former primary.
async fn probe(identity: &RouterIdentity, endpoint: &Endpoint, table_epoch: Epoch) {
    let mut epoch = table_epoch;
    loop {
        sleep(PROBE_INTERVAL).await;
        let is_ahead = match identity.connect_as_router(endpoint, epoch, Access::Write).await {
            Ok(_) => true,
            Err(AgentProxyError::Refused { code, .. }) => code.needs_supervisors(),
            Err(_) => false,
        };
        if is_ahead {
            epoch = Epoch(table_epoch.0.saturating_sub(1));
        }
    }
}
