//! Applies changes to the router's own login and TLS settings while it serves.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::cluster::Cluster;

/// How often the settings and the password file are read. The file may change while the configuration does not.
const READ_EVERY: Duration = Duration::from_secs(1);
/// Known nodes at which changed settings are tried, beside those of `redis.nodes`.
const VERIFY_NODES_MAX: usize = 7;

/// Applies changed settings until `stop`. A change waits until a node accepts it; otherwise the router could no longer
/// poll the topology.
pub(crate) async fn run(cluster: Arc<Cluster>, stop: CancellationToken) {
    let reloading = async {
        let mut logged = None;
        loop {
            sleep(READ_EVERY).await;
            let problem = apply_changes(&cluster).await.err();
            if let Some(problem) = problem.as_ref().filter(|_| problem != logged) {
                tracing::error!(
                    problem,
                    "the changed Redis login or TLS settings cannot be used yet; the present ones stay"
                );
            }
            logged = problem;
        }
    };
    stop.run_until_cancelled(reloading).await;
}

async fn apply_changes(cluster: &Cluster) -> Result<(), String> {
    let redis_config = cluster.config.load_full();
    let (current, mut addresses) = (cluster.credentials(), redis_config.nodes.clone());
    let read = spawn_blocking(move || current.changed(&redis_config)).await;
    let read = read.map_err(|error| error.to_string())?;
    let Some(next) = read.map_err(|error| error.to_string())? else {
        return Ok(());
    };
    addresses.extend(
        cluster
            .map()
            .all_nodes()
            .take(VERIFY_NODES_MAX)
            .map(|node| node.address.clone()),
    );
    let answers = join_all(addresses.iter().map(|address| next.verify_at(address))).await;
    if !answers.iter().any(Result::is_ok)
        && let Some(Err(error)) = answers.first()
    {
        return Err(format!("no node accepts them: {}", quorate_api::chain(error)));
    }
    cluster.set_credentials(next);
    tracing::info!("the changed Redis login and TLS settings are in effect");
    Ok(())
}
