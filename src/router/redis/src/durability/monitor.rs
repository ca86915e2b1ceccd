//! Polls one master and its replicas for as long as it keeps its replication ID.
//!
//! The result releases replies from the master's replication barrier, and sets its `Admission`: whether new writes may
//! be sent to it. One poll confirms all writes that were answered before it began, so batches grow with the load.
//!
//! A write is confirmed once every replica that could be promoted has it.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::clock::Clock;
use quorate_model::Moment;
use quorate_model::redis::{FailureFlag, NodeLine, NodeTable, Replication};
use quorate_redis::NodeQueryError;
use quorate_router_core::config::Durability;
use quorate_router_core::outcomes::LONG_WAIT;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::barrier::ReplicationBarrier;
use super::monitors::Admission;
use super::rule::{Replica, ReplicaState, ReplicationStatus, replicated_offset};
use crate::cluster::Cluster;

/// Between polls while no write waits.
const IDLE: Duration = Duration::from_millis(500);
/// The longest pause between checks for writes that have waited long.
const WAIT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The same while a reply is withheld. The length of a delay is exact to this.
const DELAY_CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// Longest pause between polls while writes wait, and the pause before a monitor is replaced.
const RETRY: Duration = Duration::from_millis(25);
/// Polls without progress that are repeated without a pause. A healthy replica is behind by less than the shortest
/// timer.
const IMMEDIATE_RETRIES: u64 = 2;
/// How long the list of replicas is used. `CLUSTER NODES` costs too much for every batch.
const REPLICA_LIST_MAX_AGE: Duration = Duration::from_millis(200);

struct Monitor<'a> {
    cluster: &'a Cluster,
    barrier: &'a ReplicationBarrier,
    /// The master's replication ID. Every restart and promotion changes it.
    replication_id: String,
    /// The master's run ID.
    run: String,
    replica_list: Vec<ListedReplica>,
    replica_list_at: Moment,
    /// The sequence number after each unconfirmed batch, and an offset that covers it.
    batches: VecDeque<(u64, u64)>,
    demoted_at: Option<Moment>,
}

/// A replica, as its master lists it.
struct ListedReplica {
    /// None while it is down.
    address: Option<String>,
    shares_host: bool,
}

/// One poll of the master, over one connection.
struct Sample {
    nodes: Option<NodeTable>,
    replication: Replication,
    /// Empty while the replication ID proves that it is the same process.
    run: String,
}

/// Whether the monitored node is still the master.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MasterState {
    StillMaster,
    /// It is a replica now, and may yet prove that its successor has everything.
    Demoted,
    Gone,
}

/// Serves `barrier` until its master is lost, and then removes it.
pub(crate) async fn run(cluster: Arc<Cluster>, barrier: Arc<ReplicationBarrier>, stop: CancellationToken) {
    let polling = async {
        if let Some(monitor) = Monitor::start(&cluster, &barrier).await {
            monitor.poll().await;
        }
    };
    // Runs concurrently with the polls, because a silent node delays them.
    let expiring = async {
        loop {
            let (now, wait) = (Clock.now(), cluster.config.load().wait());
            let waited = barrier.longest_wait(now);
            cluster.outcomes.delayed(now.before(waited.unwrap_or_default()), now);
            match waited {
                Some(waited) if waited >= wait => cluster.outcomes.failed(Some(&barrier.address), now),
                Some(waited) if waited >= LONG_WAIT => cluster.outcomes.waiting(Some(&barrier.address), now),
                _ => {}
            }
            let interval = waited.map_or(WAIT_CHECK_INTERVAL, |_| DELAY_CHECK_INTERVAL);
            sleep(barrier.expire(now, wait).clamp(RETRY, interval)).await;
        }
    };
    tokio::select! {
        () = Box::pin(polling) => {}
        () = expiring => {}
        () = stop.cancelled() => {}
    }
    publish(&cluster, &barrier.address, Admission::Unknown);
    barrier.close();
    sleep(RETRY).await;
    cluster.replication_monitors.remove(&barrier.address);
}

fn publish(cluster: &Cluster, master: &str, admission: Admission) {
    if !cluster.replication_monitors.set(master, admission) {
        return;
    }
    cluster.request_poll();
    match admission {
        Admission::Open => tracing::info!(master, "a Redis master takes replicated writes"),
        Admission::Blocked(reason) => tracing::warn!(master, %reason, "a Redis master cannot take replicated writes"),
        Admission::Unknown => {}
    }
}

impl<'a> Monitor<'a> {
    /// None unless the node answers as a master.
    async fn start(cluster: &'a Cluster, barrier: &'a ReplicationBarrier) -> Option<Self> {
        let Sample {
            nodes,
            replication,
            run,
        } = sample(cluster, &barrier.address, "", true).await.ok()?;
        replication.source.is_none().then_some(Self {
            cluster,
            barrier,
            replica_list: replica_list(&nodes?, &replication),
            replication_id: replication.replication_id,
            run,
            replica_list_at: Clock.now(),
            batches: VecDeque::new(),
            demoted_at: None,
        })
    }

    async fn poll(mut self) {
        let mut stalled_polls = 0_u64;
        loop {
            let pending = self.barrier.pending();
            let master_state = self.poll_master(pending.end).await;
            let status = self.poll_replicas().await;
            while self.batches.pop_front_if(|(end, _)| *end <= pending.start).is_some() {}
            if let ReplicationStatus::ReplicatedUpTo(safe) | ReplicationStatus::Promoted(safe) = status {
                while let Some((end, _)) = self.batches.pop_front_if(|(_, offset)| *offset <= safe) {
                    self.barrier.confirm(end);
                }
            }
            let admission = match (master_state, status) {
                (MasterState::Gone, _) => return,
                (MasterState::Demoted, _) | (_, ReplicationStatus::Promoted(_)) => Admission::Unknown,
                (MasterState::StillMaster, ReplicationStatus::ReplicatedUpTo(_)) => Admission::Open,
                (MasterState::StillMaster, ReplicationStatus::Blocked(blocker)) => Admission::Blocked(blocker),
            };
            publish(self.cluster, &self.barrier.address, admission);
            let left = self.barrier.pending();
            let is_stuck = !pending.is_empty() && left.start == pending.start;
            stalled_polls = if is_stuck { stalled_polls + 1 } else { 0 };
            if admission != Admission::Open {
                sleep(RETRY).await;
            } else if stalled_polls > IMMEDIATE_RETRIES {
                sleep(Duration::from_millis(stalled_polls - IMMEDIATE_RETRIES).min(RETRY)).await;
            }
            if left.is_empty()
                && timeout(IDLE, self.barrier.wake.notified()).await.is_err()
                && self.cluster.config.load().durability != Durability::Replicated
            {
                return;
            }
        }
    }

    /// Finds an offset that covers the replies before the sequence number `end`.
    async fn poll_master(&mut self, end: u64) -> MasterState {
        let (now, address) = (Clock.now(), &self.barrier.address);
        let is_outdated = now.since(self.replica_list_at) > REPLICA_LIST_MAX_AGE;
        match sample(self.cluster, address, &self.replication_id, is_outdated).await {
            Ok(Sample { nodes, replication, .. }) if is_same_master(&replication, &self.replication_id) => {
                if let Some(nodes) = nodes {
                    (self.replica_list, self.replica_list_at) = (replica_list(&nodes, &replication), now);
                }
                if self.batches.back().is_none_or(|(last, _)| *last < end) {
                    self.batches.push_back((end, replication.offset));
                }
                MasterState::StillMaster
            }
            Ok(Sample { replication, run, .. }) if replication.source.is_some() && run == self.run => {
                // A successor grants a partial resynchronization only if it has the whole stream, as after a switchover.
                if replication.is_in_sync()
                    && replication
                        .previous_history
                        .is_some_and(|(former, _)| former == self.replication_id)
                {
                    self.barrier.confirm(end);
                }
                if now.since(*self.demoted_at.get_or_insert(now)) < self.cluster.config.load().wait() {
                    MasterState::Demoted
                } else {
                    MasterState::Gone
                }
            }
            // A master that does not answer may only be busy.
            Err(error) if !is_refused(&error) && self.demoted_at.is_none() && self.owns_slots() => {
                MasterState::StillMaster
            }
            Ok(_) | Err(_) => MasterState::Gone,
        }
    }

    fn owns_slots(&self) -> bool {
        let map = self.cluster.map();
        map.masters()
            .iter()
            .any(|master| master.address == self.barrier.address)
    }

    async fn poll_replicas(&mut self) -> ReplicationStatus {
        let mut polls = Vec::new();
        for member in &mut self.replica_list {
            polls.push(member.poll(self.cluster));
        }
        let replicas = join_all(polls).await;
        replicated_offset(&self.replication_id, &replicas)
    }
}

impl ListedReplica {
    async fn poll(&mut self, cluster: &Cluster) -> Replica {
        let state = match &self.address {
            None => ReplicaState::Down,
            Some(address) => match cluster
                .query(address, |mut peer| async move { peer.replication().await })
                .await
            {
                Ok(replication) => ReplicaState::Responding(Box::new(replication)),
                Err(error) if is_refused(&error) => ReplicaState::Down,
                Err(_) => ReplicaState::Silent,
            },
        };
        self.address.take_if(|_| state == ReplicaState::Down);
        Replica {
            state,
            shares_host: self.shares_host,
        }
    }
}

/// Reads `CLUSTER NODES` before `INFO replication`, so the node list is a master's view if the latter still shows a
/// master.
async fn sample(
    cluster: &Cluster,
    address: &str,
    replication_id: &str,
    with_nodes: bool,
) -> Result<Sample, NodeQueryError> {
    let sampled = cluster.query(address, |mut peer| async move {
        let nodes = if with_nodes { Some(peer.nodes().await?) } else { None };
        let replication = peer.replication().await?;
        let run = if is_same_master(&replication, replication_id) {
            String::new()
        } else {
            peer.server_info().await?.run_id
        };
        Ok(Sample {
            nodes,
            replication,
            run,
        })
    });
    sampled.await
}

fn is_same_master(replication: &Replication, replication_id: &str) -> bool {
    replication.source.is_none() && replication.replication_id == replication_id
}

fn is_refused(error: &NodeQueryError) -> bool {
    matches!(error, NodeQueryError::Server(error) if error.is_connection_refusal())
}

/// The replicas in a master's `CLUSTER NODES`. Only an agreed `fail` counts as down, not the master's own suspicion: a
/// partitioned master suspects its successor.
///
/// A member that is connected as a replica counts too. After a handover, its next heartbeat can take seconds.
fn replica_list(nodes: &NodeTable, master: &Replication) -> Vec<ListedReplica> {
    let Some(own) = nodes.values().find(|line| line.myself) else {
        return Vec::new();
    };
    let mut addressable = nodes.values().filter(|line| line.address.is_some() && !line.handshake);
    let has_other_hosts = addressable.any(|line| !share_host(line, own));
    let is_connected = |address: &String| master.unacknowledged_s.contains_key(address);
    let replicas = nodes
        .values()
        .filter(|line| line.master() == Some(&own.id) || line.address.as_ref().is_some_and(is_connected));
    let members = replicas.map(|line| ListedReplica {
        address: line.address.clone().filter(|_| line.failing != FailureFlag::Confirmed),
        shares_host: has_other_hosts && share_host(line, own),
    });
    members.collect()
}

/// By the announced hostnames if both have one, and otherwise by IP address.
fn share_host(one: &NodeLine, other: &NodeLine) -> bool {
    fn ip(line: &NodeLine) -> Option<&str> {
        Some(line.address.as_ref()?.rsplit_once(':')?.0)
    }
    match (&one.host, &other.host) {
        (Some(one), Some(other)) => one == other,
        _ => ip(one) == ip(other),
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::redis::{NodeId, Role};

    use super::*;
    use crate::map::tests::line;

    #[test]
    fn a_new_master_has_the_replicas_that_connected_before_their_next_heartbeat() {
        let mut lines = ["new", "old", "sibling", "other"].map(|id| line(id, 1, 0..=0));
        lines[0].myself = true;
        lines[2].role = Role::Replica { of: NodeId::new("old") };
        let nodes = NodeTable::from_iter(lines.map(|line| (line.id.clone(), line)));
        let master = Replication {
            // A backup also replicates, but is no member.
            unacknowledged_s: [("sibling:6379".to_owned(), 0), ("backup:0".to_owned(), 0)].into(),
            ..Replication::default()
        };
        let listed = replica_list(&nodes, &master).into_iter().filter_map(|it| it.address);
        assert_eq!(Vec::from_iter(listed), ["sibling:6379"]);
    }
}
