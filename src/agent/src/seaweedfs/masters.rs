//! Closes a server's connections to a hung master.
//!
//! If a master's container is frozen, its kernel still answers, so no TCP timeout fires. Volume servers and filers stay
//! with it for 80 seconds while another master leads, and no upload succeeds (docs/decisions/seaweedfs-hangs.md).

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_planner::seaweedfs::masters_to_disconnect;
use quorate_seaweedfs::{StatusClient, masters_from_args};
use tokio::time::sleep;

use super::blocklist::Blocker;

/// The interval between polls of the masters.
const POLL_EVERY: Duration = Duration::from_secs(1);

/// Maintains the blocklist, the masters whose connections are closed, for the server that `command` starts. Returns at
/// once if it has fewer than two masters, or `limit` is zero.
pub(super) async fn monitor(
    command: &[String],
    limit: Duration,
    mut blocker: Blocker,
) -> Result<(), quorate_seaweedfs::Error> {
    let masters = masters_from_args(command);
    if masters.len() < 2 || limit.is_zero() {
        return Ok(());
    }
    let client = StatusClient::new(limit)?;
    let mut previously_blocked = BTreeSet::new();
    loop {
        let blocked = masters_to_disconnect(&client.roles(&masters).await);
        for master in blocked.difference(&previously_blocked) {
            tracing::warn!(
                "master {master} has not answered for {limit:?} and another is the leader: closing the server's connections to it"
            );
        }
        let mut peers = BTreeSet::new();
        for master in &blocked {
            peers.extend(client.resolve(master).await);
        }
        blocker.set(peers);
        previously_blocked = blocked;
        sleep(POLL_EVERY).await;
    }
}
