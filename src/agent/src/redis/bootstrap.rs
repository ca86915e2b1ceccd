//! Protects the replicas from a server that knows no cluster, because it is new or has lost its disk.
//!
//! Redis cannot distinguish the two cases. The replicas of the previous master at this address request a full
//! synchronization, which would wipe them. Rule: the server starts with full synchronizations withheld, and the best of
//! those replicas takes over. Invariant: synchronizations are allowed only once the server belongs to a cluster and
//! `Rules::after_disk_loss` permits them for every master lost at its address.
//!
//! A full synchronization is withheld by a very long `repl-diskless-sync-delay`.

use quorate_api::clock::Clock;
use quorate_model::redis::{NodeId, Observation, Observations, TakeoverCause};
use quorate_planner::redis::vanished_masters;
use quorate_redis::{Client, DataDir, NodeQueryError, Peer};
use tokio::time::sleep;

use super::agent::{Agent, LOG_EVERY, POLL_EVERY};
use super::decision::Start;
use super::integrity::blocking_io;

/// Returns once the server belongs to a cluster and no replica is attached to it by mistake.
pub(super) async fn guard_until_joined(agent: &Agent) {
    let mut last_logged = None;
    let (client, mut cached_peer) = (agent.client.polling(), None);
    loop {
        sleep(POLL_EVERY).await;
        let problem = match check_membership(agent, &client, &mut cached_peer).await {
            Ok(Membership::Member) => return,
            Ok(Membership::SyncWithheld { why }) => why,
            Err(NodeQueryError::Server(error)) if matches!(error.code(), Some("NOPERM" | "NOAUTH" | "WRONGPASS")) => {
                format!("this account may not run CLUSTER NODES, INFO and CONFIG SET ({error})")
            }
            // The server has not joined yet, or is starting, stopping or busy.
            Ok(Membership::Alone) | Err(_) => continue,
        };
        let now = Clock.now();
        if last_logged
            .as_ref()
            .is_none_or(|(at, before)| now.since(*at) > LOG_EVERY || *before != problem)
        {
            tracing::warn!(
                "{} withholds full synchronization from replicas: {problem}",
                agent.data_dir.address
            );
            last_logged = Some((now, problem));
        }
    }
}

enum Membership {
    /// It belongs to a cluster, and its replicas are attached on purpose.
    Member,
    /// It knows no other node, or not yet the address at which they reach it.
    Alone,
    /// A replica has data that a full synchronization would delete.
    SyncWithheld { why: String },
}

async fn check_membership(
    agent: &Agent,
    client: &Client,
    cached_peer: &mut Option<Peer>,
) -> Result<Membership, NodeQueryError> {
    let data_dir = &agent.data_dir;
    let mut server = match cached_peer.take() {
        Some(server) => server,
        None => client.peer(&data_dir.address).await?,
    };
    let replica_addresses = server.replica_addresses().await?;
    let nodes = server.nodes().await?;
    *cached_peer = Some(server.clone());
    let others = nodes.values().filter(|line| !line.myself);
    let mut seeds: Vec<String> = others.filter_map(|line| line.address.clone()).collect();
    seeds.extend(replica_addresses.iter().cloned());
    let observations = client.poll(&seeds).await;
    // Include masters whose replicas are suspended and have not connected yet.
    let announced = blocking_io(data_dir, DataDir::announced_address).await;
    let mut lost = vanished_masters(announced.as_ref().unwrap_or(&data_dir.address), &observations);
    // Add the master IDs that the connected replicas expect at this address.
    let expected = replica_addresses
        .iter()
        .filter_map(|address| master_of(&observations, address));
    lost.extend(expected.filter(|id| !nodes.contains_key(id)));
    for master in &lost {
        let why = match agent.decide(|rules| rules.after_disk_loss(master, &observations)) {
            Start::Now { .. } | Start::Restart(_) => continue,
            Start::AfterTakeover(step) => agent.promote(&step, TakeoverCause::DiskLost, &observations).await,
            Start::Forbidden(blocker) => format!("no replica is promoted, because {blocker}"),
            Start::Blocked { why } => why,
        };
        let why = format!("it has lost the data of master {master}; {why}");
        return Ok(Membership::SyncWithheld { why });
    }
    if nodes.len() < 2 || announced.is_none() {
        return Ok(Membership::Alone);
    }
    server.config_set(&data_dir.allow_full_sync_settings()).await?;
    Ok(Membership::Member)
}

fn master_of(observations: &Observations, address: &str) -> Option<NodeId> {
    match observations.get(address)? {
        Observation::Reachable(view) => view.master().cloned(),
        _ => None,
    }
}
