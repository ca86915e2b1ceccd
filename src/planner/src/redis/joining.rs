//! Plans the addition and removal of nodes.

use quorate_model::redis::{NodeId, Observation, Observations, Role, SlotSet, Step};

use super::cluster_view::ClusterView;
use super::creation::require_empty;
use super::following::attach;
use super::layout::healthy_view;
use super::migrations::{cancel_migration, migrating_to};
use super::refusal::Refusal;

/// The steps that join an empty server to the cluster. Afterwards [`plan_replication`] makes it a replica, unless it is to be a
/// master.
///
/// # Errors
/// The server is not empty, or the cluster must be repaired first.
pub fn plan_join(observations: &Observations, address: &str) -> Result<Vec<Step>, Refusal> {
    let new = require_empty(address, observations.get(address))?;
    let cluster = healthy_view(observations)?;
    let contact = cluster.shards().into_iter().find(|shard| shard.reachable);
    let contact = contact.ok_or(Refusal::NoClusterToJoin)?.master;
    let meet = Step::Meet {
        on: contact.clone(),
        node: new.id.clone(),
        address: address.to_owned(),
    };
    let functions = Step::CopyFunctions {
        node: new.id.clone(),
        from: contact,
    };
    Ok(vec![meet, functions])
}

/// The number of keys on a server that is not a member of the cluster, and can therefore be emptied without harming it.
///
/// # Errors
/// The server is a member or is unreachable, or it is ambiguous which nodes form the cluster.
pub fn non_member_keys(observations: &Observations, address: &str) -> Result<u64, Refusal> {
    let cluster = ClusterView::new(observations);
    if let Some((one, other)) = cluster.separate_clusters() {
        return Err(Refusal::AmbiguousCluster(one.to_owned(), other.to_owned()));
    }
    match observations.get(address) {
        Some(Observation::Reachable(view)) if cluster.peer_reports(&view.id).next().is_none() => Ok(view.keys),
        Some(Observation::Reachable(_)) => Err(Refusal::EmptyingMember(address.to_owned())),
        Some(other) => Err(Refusal::ServerUnavailable {
            address: address.to_owned(),
            observation: other.clone(),
        }),
        None => Err(Refusal::NotPolled(address.to_owned())),
    }
}

/// The observations as they would be after a reset of the server at `address`, so that later checks can run before any
/// data is deleted.
#[must_use]
pub fn simulate_reset(observations: &Observations, address: &str) -> Observations {
    let mut observations = observations.clone();
    if let Some(Observation::Reachable(view)) = observations.get_mut(address) {
        view.keys = 0;
        view.nodes.retain(|_, line| line.myself);
        for own in view.nodes.values_mut() {
            (own.role, own.slots) = (Role::Master, SlotSet::default());
        }
    }
    observations
}

/// The step that assigns a replica to the given master, or else to the one with the fewest replicas, preferably on
/// another machine.
///
/// # Errors
/// The given master has no slots, or there is no master.
pub fn plan_replication(observations: &Observations, node: &NodeId, master: Option<&NodeId>) -> Result<Step, Refusal> {
    attach(&ClusterView::new(observations), node, master)
}

/// The first of a master's former `replicas` that owns slots.
#[must_use]
pub fn replaced_by(replicas: &[NodeId], observations: &Observations) -> Option<NodeId> {
    let cluster = ClusterView::new(observations);
    replicas
        .iter()
        .find(|id| !cluster.slots_of(Some(id)).is_empty())
        .cloned()
}

/// The steps that remove a node without slots: its replicas move to other masters, it is reset, and all other nodes
/// forget it.
///
/// # Errors
/// The node has slots, or may have the only copy of its shard's keys.
pub fn plan_removal(observations: &Observations, node: &NodeId) -> Result<Vec<Step>, Refusal> {
    let cluster = ClusterView::new(observations);
    let slots = cluster.slots_of(Some(node));
    if !slots.is_empty() {
        return Err(Refusal::RemovingSlotOwner {
            node: node.clone(),
            slots,
            is_reachable: cluster.views.contains_key(node),
        });
    }
    if let Some(master) = cluster.views.get(node).and_then(|view| view.master())
        && !cluster.views.contains_key(master)
        && !cluster.slots_of(Some(master)).is_empty()
    {
        return Err(Refusal::RemovingOnlyCopy {
            node: node.clone(),
            master: master.clone(),
        });
    }
    let followers = cluster.views.iter().filter(|(_, view)| view.master() == Some(node));
    let followers: Result<Vec<Step>, Refusal> = followers.map(|(id, _)| attach(&cluster, id, None)).collect();
    let mut steps = followers?;
    if !cluster.views.contains_key(node) {
        steps.extend(migrating_to(&cluster, node).flat_map(|(slot, owner)| cancel_migration(&cluster, slot, owner)));
    }
    // Reset it first: a running Valkey would reconnect to the nodes that have forgotten it.
    if cluster.views.contains_key(node) {
        steps.push(Step::Reset { node: node.clone() });
    }
    let forget_steps = cluster.peer_reports(node).map(|(on, _)| Step::Forget {
        on: on.clone(),
        node: node.clone(),
    });
    steps.extend(forget_steps);
    Ok(steps)
}

/// Makes a replica of one server of a new cluster that has no role yet. None unless every master can get equally many.
#[must_use]
pub fn plan_extra_replica(observations: &Observations) -> Option<Step> {
    let cluster = ClusterView::new(observations);
    let node = *super::members::idle_masters(&cluster).first()?;
    let is_even = cluster.views.len().is_multiple_of(cluster.shards().len());
    attach(&cluster, node, None).ok().filter(|_| is_even)
}
