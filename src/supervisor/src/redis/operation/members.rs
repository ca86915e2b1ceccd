//! Adds and removes servers while clients are served. Each phase is skipped if an earlier attempt completed it.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::redis::{HealthReport, JoinRequest, NodeId, Observation, Observations, Policy, Step, View};
use quorate_planner::redis::{
    is_at_address, non_member_keys, plan_join, plan_removal, plan_replication, reachable_views, rebalance, replaced_by,
    vacate,
};
use quorate_redis::NodeQueryError;

use super::migration::migrate;
use super::session::GOSSIP_DELAY;
use super::{ErrorKind, OperationError, Session, repair};

const POLL_PAUSE: Duration = Duration::from_millis(200);
/// The most polls until all nodes know a new one, twenty seconds in total.
const JOIN_POLLS_MAX: usize = 100;
/// The most polls of a new replica that has not started its first synchronization, ten seconds in total.
const SYNC_POLLS_MAX: u32 = 50;
/// How often one removal resets a server that keeps rejoining the cluster.
const RESETS_MAX: u32 = 3;

/// What the server at `address` reported about itself and the cluster.
pub(super) fn server_at<'a>(observations: &'a Observations, address: &str) -> Result<&'a View, OperationError> {
    match observations.get(address) {
        Some(Observation::Reachable(view)) => Ok(view),
        Some(other) => Err(OperationError::refused(format!("{address}: {other}"))),
        None => Err(OperationError::refused(format!(
            "the server at {address} announces another address"
        ))),
    }
}

pub(super) async fn add(session: &mut Session<'_>, new: &JoinRequest) -> Result<HealthReport, OperationError> {
    let address = &new.address;
    session.seeds.insert(address.clone());
    let (mut observations, _) = session.check(Policy::Store).await?;
    if new.erase.as_ref() == Some(&server_at(&observations, address)?.id) {
        let keys = non_member_keys(&observations, address).map_err(OperationError::refused)?;
        session.ensure_may_continue().await?;
        session.client.peer(address).await?.flush_and_reset().await?;
        session
            .host
            .warn(format!("{address} is empty: its {keys} keys are gone"));
        (observations, _) = session.check(Policy::Store).await?;
    }
    let server = server_at(&observations, address)?;
    let has_joined = session.is_resumed() && non_member_keys(&observations, address).is_err();
    if !has_joined {
        let mut steps = plan_join(&observations, address).map_err(OperationError::refused)?;
        // Last, so that a server that has joined needs none of the other steps.
        steps.sort_by_key(|step| matches!(step, Step::Meet { .. }));
        Box::pin(copy_users(session, address, &observations)).await;
        session.execute(&steps, &observations).await?;
    }
    let joined = await_membership(session, &server.id).await?;
    if new.master {
        return migrate(session, &|observations| rebalance(observations, &BTreeMap::new())).await;
    }
    if server.master().is_none() {
        let step = plan_replication(&joined, &server.id, new.replica_of.as_ref()).map_err(OperationError::refused)?;
        session.execute(&[step], &joined).await?;
    }
    await_initial_sync(session, &server.id).await?;
    session.pause(GOSSIP_DELAY).await?;
    Ok(repair(session, Policy::Store).await?.0)
}

/// Whether `node` must first be vacated: its slots migrated to other masters. A dead node has nothing that could move.
pub(super) fn needs_vacating(observations: &Observations, node: &NodeId) -> bool {
    vacate(observations, node).map_or_else(
        |_| reachable_views(observations).any(|view| view.id == *node),
        |migrations| !migrations.is_empty(),
    )
}

pub(super) fn last_replica_warning(report: &HealthReport, node: &NodeId) -> Option<String> {
    let shard = report
        .shards
        .iter()
        .find(|shard| matches!(&shard.replicas[..], [(only, _)] if only == node))?;
    Some(format!(
        "warning: it is the only replica of slots {}; `quorate redis add` gives them another",
        shard.slots
    ))
}

pub(super) async fn remove(
    session: &mut Session<'_>,
    node: &NodeId,
    replicas: &[NodeId],
) -> Result<HealthReport, OperationError> {
    let (mut observations, mut report) = session.check(Policy::Store).await?;
    session.seeds = observations.keys().cloned().collect();
    if needs_vacating(&observations, node) {
        migrate(session, &|observations| vacate(observations, node)).await?;
        (observations, report) = session.check(Policy::Store).await?;
    }
    if let Some(successor) = replaced_by(replicas, &observations) {
        let what = format!("{successor} has taken over from {node} meanwhile, and has the rest of its slots");
        let remedy = format!("run `quorate redis remove {successor}`, then repeat this command");
        return Err(OperationError::new(ErrorKind::Refused, what, remedy));
    }
    let steps = plan_removal(&observations, node).map_err(OperationError::refused)?;
    if let Some(warning) = last_replica_warning(&report, node) {
        session.host.warn(warning);
    }
    session.execute(&steps, &observations).await?;
    session.seeds.retain(|address| {
        observations
            .get(address)
            .is_none_or(|observation| !is_at_address(node, observation))
    });
    session.pause(GOSSIP_DELAY).await?;
    // The address of a dead node may belong to its successor, which must stay.
    let reset = observations
        .iter()
        .find(|(_, observation)| is_at_address(node, observation));
    if let Some((address, _)) = reset {
        Box::pin(keep_out(session, address)).await?;
    }
    let name = quorate_model::redis::name_of(&report.members.unwrap_or_default(), node);
    session
        .host
        .warn(format!("{name} is out of the cluster: stop its server"));
    Ok(repair(session, Policy::Store).await?.0)
}

/// Removes the server at `address` again if it has rejoined under a new ID since its reset.
///
/// `CLUSTER FORGET` bans only the old ID. A handshake that a member had begun with the address still completes, which
/// can take seconds on Valkey, and the next repair would introduce the server to all other members.
async fn keep_out(session: &mut Session<'_>, address: &str) -> Result<(), OperationError> {
    let mut resets = 1;
    for _ in 0..JOIN_POLLS_MAX {
        let (observations, _) = session.check(Policy::Store).await?;
        match membership(&observations, address) {
            Membership::Out => return Ok(()),
            Membership::Handshake => session.pause(POLL_PAUSE).await?,
            Membership::Known(_) if resets == RESETS_MAX => break,
            Membership::Known(node) => {
                let steps = plan_removal(&observations, node).map_err(OperationError::refused)?;
                session.execute(&steps, &observations).await?;
                resets += 1;
                session.pause(GOSSIP_DELAY).await?;
            }
        }
    }
    Err(OperationError::failed(
        format!("{address} was emptied, but it keeps rejoining the cluster"),
        "stop its server, then run `quorate redis check`",
    ))
}

/// What the other nodes know of a server.
enum Membership<'a> {
    Out,
    /// A node has begun a handshake with its address.
    Handshake,
    /// A node lists it under its current ID.
    Known(&'a NodeId),
}

fn membership<'a>(observations: &'a Observations, address: &str) -> Membership<'a> {
    let lines = || {
        let lines = reachable_views(observations).flat_map(|view| view.nodes.values());
        lines.filter(|line| !line.myself && line.address.as_deref() == Some(address))
    };
    let is_current = |id| observations.get(address).is_some_and(|it| is_at_address(id, it));
    match lines().find(|line| is_current(&line.id)) {
        Some(line) => Membership::Known(&line.id),
        None if lines().any(|line| line.handshake) => Membership::Handshake,
        None => Membership::Out,
    }
}

/// Gives a new server the ACL users of a master, before any client is sent there. An account without `ACL` may still add servers.
async fn copy_users(session: &Session<'_>, new: &str, observations: &Observations) {
    let client = session.client;
    let has_slots = |observation: &Observation| matches!(observation, Observation::Reachable(view) if view.own_line().is_some_and(|own| !own.slots.is_empty()));
    let Some((master, _)) = observations.iter().find(|(_, observation)| has_slots(observation)) else {
        return;
    };
    let copying = async {
        let mut server = client.peer(new).await?;
        let names = server.copy_users(&mut client.peer(master).await?).await?;
        Ok::<_, NodeQueryError>((server, names))
    };
    match copying.await {
        Ok((_, names)) if names.is_empty() => {}
        Ok((mut server, names)) => {
            session
                .host
                .note(format!("{new} gets the ACL users {} of {master}", names.join(", ")));
            if server.save_users().await.is_err() && !client.agent_presence(new).await.is_some_and(|it| it.is_connected)
            {
                session.host.warn("warning: `ACL SAVE` failed on that node: add the users to its configuration, or a restart loses them".to_owned());
            }
        }
        Err(error) => session.host.warn(format!(
            "warning: the ACL users of {master} were not copied ({}): make them at {new} yourself",
            quorate_api::chain(&error)
        )),
    }
}

/// Waits until a node serves clients, and it and all other members know each other.
async fn await_membership(session: &Session<'_>, node: &NodeId) -> Result<Observations, OperationError> {
    for _ in 0..JOIN_POLLS_MAX {
        let observations = session.poll().await;
        if is_known(&observations, node) {
            return Ok(observations);
        }
        session.pause(POLL_PAUSE).await?;
    }
    let remedy = "check that the nodes reach each other's cluster bus port (client port + 10000)";
    Err(OperationError::failed(
        format!("{node} has not completed the handshake with the other nodes"),
        remedy,
    ))
}

/// Servers that know no other node are ignored: they were removed, or will join later.
fn is_known(observations: &Observations, node: &NodeId) -> bool {
    let members = || {
        observations.values().filter_map(|observation| match observation {
            Observation::Reachable(view) if view.nodes.len() > 1 => Some(view),
            _ => None,
        })
    };
    let knows = |view: &View, id: &NodeId| view.nodes.get(id).is_some_and(|line| !line.handshake);
    let new = members().find(|view| view.id == *node && view.cluster_ok);
    new.is_some_and(|new| members().all(|member| knows(member, node) && knows(new, &member.id)))
}

/// Waits until a new replica has finished its initial synchronization.
async fn await_initial_sync(session: &Session<'_>, node: &NodeId) -> Result<(), OperationError> {
    let mut polls = 0;
    loop {
        let observations = session.poll().await;
        let view = observations.values().find_map(|observation| match observation {
            Observation::Reachable(view) if view.id == *node => Some(&view.replication),
            _ => None,
        });
        match view {
            Some(replication) if replication.link_up => return Ok(()),
            // A running synchronization has no time limit.
            Some(replication) if replication.syncing => polls = 0,
            _ => polls += 1,
        }
        if polls > SYNC_POLLS_MAX {
            let what = format!("{node} has joined the cluster but does not replicate");
            let remedy =
                "see its log: with a password it needs `masterauth`, and `masteruser` if that is not `default`";
            return Err(OperationError::failed(what, remedy));
        }
        session.pause(POLL_PAUSE).await?;
    }
}
