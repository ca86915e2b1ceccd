//! Waits for a complete tier, before a fault and after it.

use std::time::Duration;

use quorate_api::rest::{ClusterStatus, Health, NodeStateView, PhaseView, StatusView};
use tokio::time::{Instant, sleep};

use crate::inventory::Inventory;
use crate::show;

/// How long servers may take to join or rejoin.
const JOIN_MAX: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Waits until the tier and every server are healthy. After the timeout, returns the status as it is.
pub(super) async fn ready(inventory: &Inventory) -> anyhow::Result<StatusView> {
    let deadline = Instant::now() + JOIN_MAX;
    loop {
        let status = show::status(inventory).await;
        let late = Instant::now() >= deadline;
        match status {
            Ok(view) if late || is_complete(inventory, &view) => return Ok(view),
            Err(error) if late => return Err(error),
            Ok(_) | Err(_) => sleep(POLL_INTERVAL).await,
        }
    }
}

/// A filer or gateway appears in the status only some seconds after its start.
fn is_complete(inventory: &Inventory, status: &StatusView) -> bool {
    let redis = status.redis.iter().flat_map(|cluster| &cluster.members);
    let members = redis.chain(status.seaweedfs.iter().flat_map(|cluster| &cluster.members));
    let healthy = Vec::from_iter(members.filter(|it| it.state == NodeStateView::Healthy));
    status.summarize().state == Health::Healthy
        && status.clusters.iter().all(is_fully_healthy)
        && inventory
            .servers()
            .all(|server| healthy.iter().any(|it| it.is(&server.id) || it.is(&server.address)))
}

fn is_fully_healthy(cluster: &ClusterStatus) -> bool {
    cluster.phase == PhaseView::Open
        && cluster.nodes.iter().all(|node| node.state == NodeStateView::Healthy)
        && cluster.ack_set.len() + 1 == cluster.nodes.len()
}
