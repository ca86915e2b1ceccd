//! Commits updates of a cluster's map. It runs beside the looks: no repair waits for the log.

use std::convert::Infallible;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::redis::MapUpdate;
use quorate_model::{Change, ClusterId, Command, OperationId, PLANNER};
use quorate_raft::Node;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::warn;

/// After each commit. While slots move every look has another map, and the log is for MariaDB's failovers too.
const PAUSE: Duration = Duration::from_secs(1);

/// Proposes the newest of `updates`, for ever. One that fails comes again with the next look.
pub(super) async fn record(
    node: &Node,
    name: &ClusterId,
    mut updates: watch::Receiver<Option<MapUpdate>>,
) -> Infallible {
    loop {
        let Some(update) = updates.wait_for(Option::is_some).await.ok().and_then(|it| it.clone()) else {
            return std::future::pending().await;
        };
        let command = Command {
            key: OperationId::new(format!("map-{name}-{}", update.after)),
            cluster: name.clone(),
            at: Clock.unix(),
            by: PLANNER.to_owned(),
            change: Change::RedisMapped { update },
            #[cfg(feature = "next")]
            news: None,
        };
        if let Err(error) = node.propose(&command).await {
            warn!(cluster = %name, %error, "the map of a Redis Cluster was not committed");
        }
        sleep(PAUSE).await;
    }
}
