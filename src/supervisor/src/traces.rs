//! Exports finished failovers and jobs as traces.
//!
//! They are derived afterwards from the replicated state and the status, so a trace spans leader changes and no control loop waits for it.
//!
//! `committed` derives spans from the replicated state, and `observed` from the status.

mod committed;
mod observed;
mod span;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_api::clock::Clock;
use quorate_raft::Node;
use tokio::sync::watch;
use tracing::Level;

use self::observed::{RedisFailovers, SeaweedfsFailovers};
use self::span::{Span, TARGET};
use crate::engines::Engines;
use crate::mariadb::controllers::{ClusterControllers, Directory};
use crate::runner::{Environment, Leadership};

/// Half the interval at which a cluster's status is published.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A follower keeps a trace for this long, because the leader may have been lost in the same failure.
const FOLLOWER_RETENTION_MS: u64 = 10_000;

/// Starts the export, if the process collects traces.
pub(crate) fn start(environment: &Environment, controllers: &ClusterControllers) {
    if tracing::span_enabled!(target: TARGET, Level::INFO) {
        let (node, leadership) = (environment.node.clone(), environment.leadership.clone());
        let task = export(node, leadership, controllers.directory(), controllers.engines().clone());
        environment
            .tasks
            .spawn(environment.stop.clone().run_until_cancelled_owned(task));
    }
}

async fn export(
    node: Node,
    leadership: watch::Receiver<Leadership>,
    directory: Arc<ArcSwap<Directory>>,
    engines: Arc<Engines>,
) {
    let started = Clock.unix();
    let mut before = node.state();
    let mut redis: BTreeMap<String, RedisFailovers> = BTreeMap::new();
    let mut seaweedfs: BTreeMap<String, SeaweedfsFailovers> = BTreeMap::new();
    let mut pending: Vec<Span> = Vec::new();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let tier = node.state();
        for (id, listed) in directory.load().iter() {
            if let Some((old, new)) = before.mariadb(id).zip(tier.mariadb(id)) {
                pending.extend(committed::failovers(&listed.name, &old.history, &new.history));
            }
        }
        pending.extend(committed::jobs("redis", &before.redis_records, &tier.redis_records));
        pending.extend(committed::jobs(
            "seaweedfs",
            &before.seaweedfs_records,
            &tier.seaweedfs_records,
        ));
        pending.extend(committed::jobs("backup", &before.backup_records, &tier.backup_records));
        before = tier;
        for (name, handle) in &engines.redis {
            if let Some(status) = &handle.snapshot().status {
                pending.extend(redis.entry(name.clone()).or_default().observe(status));
            }
        }
        for (name, handle) in &engines.seaweedfs {
            if let Some(status) = &handle.snapshot().status {
                pending.extend(seaweedfs.entry(name.clone()).or_default().observe(status));
            }
        }
        // A restarted supervisor replays its log.
        pending.retain(|span| span.end >= started);
        if leadership.borrow().term.is_some() {
            pending.drain(..).for_each(|span| span.emit(None));
        }
        pending.retain(|span| Clock.unix().0.abs_diff(span.end.0) < FOLLOWER_RETENTION_MS);
    }
}
