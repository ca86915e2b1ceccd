//! The agent's decisions about starting, stopping and killing its server.
//!
//! A master that starts without its data wipes its replicas, which copy the empty data set. One that starts with its
//! data may lack the last second of writes, which its replicas have.
//!
//! Inputs: a poll of the other nodes, and the server's `nodes.conf`. Rule: a former master starts only after an
//! eligible replica has taken over; without one, it starts if it has its data. Invariant: an empty master never starts
//! while a replica may have its keys.

use std::collections::BTreeSet;

use quorate_model::FindingCode;
use quorate_model::redis::{NodeId, NodeLine, NodeTable, Observation, Observations, Repair, Role, Step};

use super::candidate;
use super::cluster_view::ClusterView;
use super::examine::examine;
use super::ineligibility::NoCandidate;

/// Whether a server may start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StartDecision {
    /// Start.
    Start {
        /// The reason that starting is safe.
        why: SafeToStart,
    },
    /// Start after this step. Supervisors, if there are any, execute it within a second.
    StartAfter(Step),
    /// Do not start yet: only other nodes have the data, and they cannot take over.
    Wait {
        /// The reason for waiting.
        why: UnsafeToStart,
    },
}

/// Why a former master may start without a takeover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SafeToStart {
    /// It has its data, and no other node is reachable.
    AloneWithData,
    /// The other nodes list no slots for it.
    OwnsNoSlots,
    /// It has its data, and no replica can be promoted.
    HasDataAndNoCandidate,
    /// Every node that may be its replica is reachable and empty.
    ShardIsEmpty,
}

/// Why a former master without its data must not start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnsafeToStart {
    /// No other node is reachable.
    AloneWithoutData,
    /// It would wipe replicas that may have its keys, and none of them can be promoted.
    ReplicasMayHaveData(NoCandidate),
}

/// Whether the agent's own server may start. `has_data` is whether it has any data. `observations` covers the other
/// nodes.
#[must_use]
pub fn decide_start(own: &NodeId, has_data: bool, observations: &Observations) -> StartDecision {
    let cluster = ClusterView::new(observations);
    let start = |why| StartDecision::Start { why };
    if cluster.views.is_empty() {
        return if has_data {
            start(SafeToStart::AloneWithData)
        } else {
            StartDecision::Wait {
                why: UnsafeToStart::AloneWithoutData,
            }
        };
    }
    if cluster.slots_of(Some(own)).is_empty() {
        return start(SafeToStart::OwnsNoSlots);
    }
    match candidate::choose(&cluster, own) {
        Ok(node) => StartDecision::StartAfter(Step::TakeOver {
            node: node.clone(),
            from: own.clone(),
        }),
        Err(_) if has_data => start(SafeToStart::HasDataAndNoCandidate),
        Err(why) => {
            // Nodes learn a replica's master from the replica itself. One that hangs may not have announced it to all
            // of them, or to any, and then appears as a master without slots.
            let idle = |line: &NodeLine| line.role == Role::Master && line.slots.is_empty() && line.address.is_some();
            let may_follow = |id: &NodeId| match cluster.views.get(id) {
                Some(view) => view.master() == Some(own),
                None => {
                    id != own
                        && cluster
                            .peer_reports(id)
                            .any(|(_, line)| line.master() == Some(own) || idle(line))
                }
            };
            let mut replicas = cluster.known_nodes().filter(|id| may_follow(id));
            let has_no_keys = |id: &NodeId| cluster.views.get(id).is_some_and(|view| view.keys == 0);
            if replicas.all(has_no_keys) {
                start(SafeToStart::ShardIsEmpty)
            } else {
                StartDecision::Wait {
                    why: UnsafeToStart::ReplicasMayHaveData(why),
                }
            }
        }
    }
}

/// The steps that clear the `fail` flag of a returned master on nodes that still have it set, as the `MasterBack`
/// finding reports. `observations` covers the whole cluster.
#[must_use]
pub fn clear_fail_flag(own: &NodeId, observations: &Observations) -> Vec<Step> {
    let concerns = |step: &&Step| matches!(step, Step::Forget { node, .. } | Step::Meet { node, .. } if node == own);
    let report = examine(observations);
    let findings = report
        .findings
        .iter()
        .filter(|finding| finding.code == FindingCode::MasterBack);
    let steps = findings.filter_map(|finding| match &finding.repair {
        Repair::Steps(steps) => Some(steps),
        Repair::Wait { .. } | Repair::Operator { .. } => None,
    });
    steps.flatten().filter(concerns).cloned().collect()
}

/// The master that owns all slots that a server had when it stopped; `None` if there is no single such master or it is
/// unreachable.
#[must_use]
pub fn successor_of(own: &NodeLine, observations: &Observations) -> Option<NodeId> {
    let cluster = ClusterView::new(observations);
    let mut owners = own.slots.iter().map(|slot| cluster.owner(slot));
    let first = owners.next()??;
    let claims_all = |it: &&NodeLine| own.slots.iter().all(|slot| it.slots.contains(slot));
    let reachable = newer_claimants(&cluster, own).filter(|it| cluster.views.contains_key(&it.id));
    if let Some(winner) = reachable.filter(claims_all).max_by_key(|it| it.config_epoch) {
        return Some(winner.id.clone());
    }
    let is_other_master = *first != own.id && cluster.views.get(first).is_some_and(|view| view.master().is_none());
    (is_other_master && owners.all(|owner| owner == Some(first))).then(|| first.clone())
}

/// Whether any slot of a stopped master has a newer owner, even an unreachable one. Starting the master would delete
/// its keys in those slots.
#[must_use]
pub fn is_replaced(own: &NodeLine, observations: &Observations) -> bool {
    newer_claimants(&ClusterView::new(observations), own)
        .any(|claimant| own.slots.iter().any(|slot| claimant.slots.contains(slot)))
}

/// Whether all slots of a stopped server's shard have since moved to other shards. Starting it would delete keys that
/// may have no other copy. `known` is its `nodes.conf`.
#[must_use]
pub fn is_shard_reassigned(known: &NodeTable, observations: &Observations) -> bool {
    let cluster = ClusterView::new(observations);
    let own = known.values().find(|line| line.myself);
    let Some(master) = own.and_then(|own| known.get(own.master().unwrap_or(&own.id))) else {
        return false;
    };
    let is_of_shard = |id: &NodeId| *id == master.id || known.get(id).and_then(NodeLine::master) == Some(&master.id);
    let rivals: Vec<&NodeLine> = newer_claimants(&cluster, master)
        .filter(|it| !is_of_shard(&it.id))
        .collect();
    let is_taken = |slot: u16| rivals.iter().any(|claimant| claimant.slots.contains(slot));
    !master.slots.is_empty() && master.slots.iter().all(is_taken)
}

/// Masters whose claims would win against those of `master`. Redis decides by config epoch, however few nodes know of a
/// claim. Reports from other nodes may be outdated, so they count only for an unreachable node.
fn newer_claimants<'a>(cluster: &ClusterView<'a>, master: &NodeLine) -> impl Iterator<Item = &'a NodeLine> {
    let unreachable = cluster.known_nodes().filter(|id| !cluster.views.contains_key(id));
    let second_hand = unreachable
        .flat_map(|id| cluster.peer_reports(id))
        .map(|(_, line)| line);
    let lines = cluster
        .views
        .values()
        .filter_map(|view| view.own_line())
        .chain(second_hand);
    lines.filter(|it| it.id != master.id && it.role == Role::Master && it.config_epoch > master.config_epoch)
}

/// Whether a stopped server's data can be discarded, because it would fully resynchronize from a serving master.
/// `observations` covers the whole cluster.
#[must_use]
pub fn is_expendable(own: &NodeLine, observations: &Observations) -> bool {
    let cluster = ClusterView::new(observations);
    let master = own.master().and_then(|master| cluster.views.get(master));
    let is_down =
        own.address.as_ref().and_then(|address| observations.get(address)) == Some(&Observation::ConnectionRefused);
    is_down
        && cluster.slots_of(Some(&own.id)).is_empty()
        && master.is_some_and(|view| view.cluster_ok && view.master().is_none() && view.keys > 0)
}

/// Unreachable masters that own slots and whose last address is `address` or unknown. `observations` covers the whole
/// cluster.
///
/// As soon as their replicas resume, they request a full synchronization from the server at that address. A new, empty
/// server there would wipe them.
#[must_use]
pub fn vanished_masters(address: &str, observations: &Observations) -> BTreeSet<NodeId> {
    let cluster = ClusterView::new(observations);
    let is_gone = |id: &&NodeId| {
        let is_reachable = cluster.views.contains_key(id);
        !is_reachable && cluster.address(id).is_none_or(|at| at == address) && !cluster.slots_of(Some(id)).is_empty()
    };
    cluster.known_nodes().filter(is_gone).cloned().collect()
}

/// The action for a frozen master, which could resume and acknowledge writes that no other node receives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FrozenAction {
    /// Promote a replica first.
    Replace(Step),
    /// Kill it, which loses no data.
    Kill {
        /// The reason that no data is lost.
        why: SafeToKill,
    },
    /// Wait, because it may have the only copy of its data.
    Wait,
}

/// Why killing a frozen master loses no data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SafeToKill {
    /// The other nodes list no slots for it.
    Replaced,
    /// Its replicas are in sync and empty.
    ShardIsEmpty,
}

/// Chooses the action for the agent's own frozen server. `observations` covers the other nodes.
#[must_use]
pub fn frozen_action(own: &NodeId, observations: &Observations) -> FrozenAction {
    let cluster = ClusterView::new(observations);
    if cluster.views.is_empty() {
        return FrozenAction::Wait;
    }
    if cluster.slots_of(Some(own)).is_empty() {
        return FrozenAction::Kill {
            why: SafeToKill::Replaced,
        };
    }
    if let Ok(node) = candidate::choose(&cluster, own) {
        return FrozenAction::Replace(Step::TakeOver {
            node: node.clone(),
            from: own.clone(),
        });
    }
    // A replica in its initial synchronization is empty even if its master is not.
    let mut replicas = cluster
        .views
        .values()
        .filter(|view| view.master() == Some(own))
        .peekable();
    let has_replicas = replicas.peek().is_some();
    if has_replicas && replicas.all(|view| view.keys == 0 && view.replication.is_in_sync()) {
        return FrozenAction::Kill {
            why: SafeToKill::ShardIsEmpty,
        };
    }
    FrozenAction::Wait
}

/// The handover for a reachable master that is about to stop; `None` if it has no slots or no replica is eligible.
#[must_use]
pub fn successor(own: &NodeId, observations: &Observations) -> Option<Step> {
    let cluster = ClusterView::new(observations);
    let mut shards = cluster.shards().into_iter();
    let shard = shards.find(|shard| shard.master == *own && shard.reachable)?;
    Some(Step::HandOver {
        node: shard.successor?,
        from: own.clone(),
    })
}
