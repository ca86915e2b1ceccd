//! Before a planned stop, a master delays its handover, and keeps serving for as long as the replica's synchronization
//! advances.
//!
//! A restarted replica loads its AOF, receives and loads a snapshot, applies the writes made meanwhile, and rewrites its AOF.
//! Without the snapshot it cannot take over. If it took over without an AOF and died, neither server could start by itself.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::redis::{Observation, Step};
use quorate_planner::redis::{is_at_address, replicas_of};
use quorate_redis::SyncStatus;
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use super::agent::{Agent, LOG_EVERY, POLL_EVERY};
use super::shutdown::is_promotable_replica;

/// How long to wait for a replica that refuses connections, because a service manager may be starting it.
const START_MAX: Duration = Duration::from_secs(2);
/// The longest wait without progress; the default of `repl-timeout`.
const STALL_MAX: Duration = Duration::from_secs(60);
/// After this many full synchronizations, further ones no longer count as progress.
const FULL_SYNCS_MAX: u64 = 4;
/// The largest lag at which a handover starts, because it pauses writes while the replica catches up.
const GAP_BYTES_MAX: u64 = 64 << 20;

/// A replica that is not ready.
struct Pending {
    until: String,
    /// The synchronization status of the servers involved, by address.
    statuses: BTreeMap<String, SyncStatus>,
    /// How far the best linked replica is behind, in bytes.
    gap: Option<u64>,
}

pub(super) async fn wait(agent: &Agent) {
    let begun = Instant::now();
    let (mut deadline, mut log_at) = (begun + STALL_MAX, begun);
    let (mut counters, mut least_gap, mut first_sync) = (BTreeMap::new(), u64::MAX, None);
    while let Some(Pending { until, statuses, gap }) = pending(agent, begun.elapsed() < START_MAX).await {
        let mut has_advanced = gap.is_some_and(|gap| gap < least_gap);
        least_gap = least_gap.min(gap.unwrap_or(u64::MAX));
        for (address, status) in &statuses {
            let current = (status.read_bytes, status.saved_keys);
            has_advanced |= counters.insert(address.clone(), current).unwrap_or_default() != current;
            // A replica that is flushing its data set does not reply, but sends keepalives.
            has_advanced |= statuses.len() == 1 && status.loading_replicas.iter().any(|lag| *lag <= 1);
        }
        let syncs = statuses.get(&agent.data_dir.address).map(|it| it.full_syncs);
        if has_advanced && syncs.is_none_or(|syncs| syncs <= *first_sync.get_or_insert(syncs) + FULL_SYNCS_MAX) {
            deadline = Instant::now() + STALL_MAX;
        }
        if Instant::now() >= log_at {
            let read_bytes = statuses.values().map(|it| it.read_bytes).max();
            info!(read_bytes, gap_bytes = gap, "the handover waits until {until}");
            log_at += LOG_EVERY;
        }
        if Instant::now() >= deadline {
            return warn!("the handover no longer waits until {until}, because that makes no progress");
        }
        sleep(POLL_EVERY).await;
    }
}

async fn pending(agent: &Agent, may_be_starting: bool) -> Option<Pending> {
    let ((own, _), known) = (agent.data_dir.membership()?, agent.data_dir.nodes()?);
    let mut replicas = known
        .values()
        .filter(|line| is_promotable_replica(agent, &own.id, line))
        .peekable();
    replicas.peek()?;
    let observations = agent.poll_cluster().await;
    let status = async |address: &str| agent.client.peer(address).await?.sync_status().await;
    let mut statuses = BTreeMap::from_iter(
        status(&agent.data_dir.address)
            .await
            .map(|it| (agent.data_dir.address.clone(), it)),
    );
    let gap = observations.values().find_map(|observation| match observation {
        Observation::Reachable(master) if master.id == own.id => {
            let linked = replicas_of(&own.id, &observations).filter(|it| it.replication.link_up);
            linked
                .map(|it| master.replication.offset.saturating_sub(it.replication.offset))
                .min()
        }
        _ => None,
    });
    if let Some(Step::HandOver { node, .. }) = agent.decide(|rules| rules.hand_over(&own.id, &observations)) {
        let (address, _) = observations
            .iter()
            .find(|(_, observation)| is_at_address(&node, observation))?;
        let replica = status(address).await;
        let until = if replica
            .as_ref()
            .map_or_else(quorate_redis::NodeQueryError::is_timeout, |it| it.is_rewriting)
        {
            format!("{node} has rewritten its AOF")
        } else {
            (gap > Some(GAP_BYTES_MAX)).then(|| format!("{node} has caught up"))?
        };
        return Some(Pending {
            until,
            statuses: replica.map(|it| (address.clone(), it)).into_iter().collect(),
            gap,
        });
    }
    let has_loading_replica = statuses.values().any(|it| !it.loading_replicas.is_empty());
    let mut until = None;
    for (id, address) in replicas.filter_map(|line| Some((&line.id, line.address.as_ref()?))) {
        match observations.get(address) {
            Some(Observation::Reachable(_) | Observation::Busy { .. } | Observation::Unresponsive) => {
                statuses.extend(status(address).await.map(|it| (address.clone(), it)));
            }
            Some(Observation::ConnectionRefused) if may_be_starting => {}
            // A busy server can appear unreachable once its listen queue is full.
            Some(Observation::Unreachable { .. }) if has_loading_replica => {}
            _ => continue,
        }
        until = Some(format!("{id} has finished its full synchronization"));
    }
    Some(Pending {
        until: until?,
        statuses,
        gap,
    })
}
