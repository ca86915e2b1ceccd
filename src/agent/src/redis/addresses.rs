//! Writes the other servers' current addresses into `nodes.conf` before a start.
//!
//! All start checks poll the nodes listed in that file, and would reach none of them at outdated addresses.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use quorate_dns::Freshness;
use quorate_model::redis::Observations;
use quorate_planner::redis::relocated;
use quorate_redis::{Client, DataDir};
use tokio::time::timeout;

/// The longest that an unavailable DNS server delays a start.
const LOOKUP_MAX: Duration = Duration::from_secs(1);
/// The number of addresses polled concurrently.
const AT_ONCE: usize = 64;

/// Polls the addresses of `names`, and records the new address of each known node that has moved to one of them.
pub(super) async fn refresh(client: &Client, data_dir: &DataDir, names: &[String]) {
    let mut addresses = resolve(names).await;
    let Some(known) = data_dir.nodes().filter(|_| !addresses.is_empty()) else {
        return;
    };
    addresses.extend(known.values().filter_map(|line| line.address.clone()));
    let polls = stream::iter(addresses).map(async |address| {
        let observation = client.poll_address(&address).await;
        (address, observation)
    });
    let observations: Observations = polls.buffer_unordered(AT_ONCE).collect().await;
    let moved = relocated(&known, &observations);
    if moved.is_empty() {
        return;
    }
    if let Err(error) = data_dir.update_addresses(&moved) {
        return tracing::warn!("new addresses cannot be written to `nodes.conf`: {error}");
    }
    for node in moved {
        let address = node.address.as_deref().unwrap_or_default();
        tracing::info!("`nodes.conf` has the new address of {}: {address}", node.id);
    }
}

/// All addresses of these names, formatted as Redis does. The name of a pod that is not running has none.
async fn resolve(names: &[String]) -> BTreeSet<String> {
    let freshness = Freshness::Wait(LOOKUP_MAX / 2);
    let lookups = names
        .iter()
        .map(|name| timeout(LOOKUP_MAX, quorate_dns::resolve(name, freshness)));
    let found = join_all(lookups).await;
    let found = found.into_iter().filter_map(|found| found.ok()?.ok()).flatten();
    found.map(|it| format!("{}:{}", it.ip(), it.port())).collect()
}
