//! Checks cluster membership.
//!
//! Rule: running members that have lost contact meet again, empty servers replace lost nodes, stale node IDs are
//! forgotten, and idle masters become replicas of masters that have none. Invariant: a node that owns slots or is the
//! target of an open migration is never forgotten here.

use quorate_model::Severity;
use quorate_model::redis::{NodeId, Repair, Role, Shard, Step, Trouble, View};

use super::following::attach;
use super::migrations::bound_for;
use super::picture::Picture;
use super::trouble::{named, trouble};

pub(super) fn examine(picture: &Picture<'_>, shards: &[Shard], declared: usize, troubles: &mut Vec<Trouble>) {
    let members = picture.views.keys().filter(|id| picture.others(id).next().is_some());
    let are_all_there = members.count() >= declared;
    troubles.extend(strangers(picture));
    troubles.extend(
        picture
            .strays
            .iter()
            .map(|(address, view)| stray(address, view, shards)),
    );
    troubles.extend(replaced(picture, shards));
    troubles.extend(
        picture
            .known()
            .filter_map(|node| ghost(picture, shards, are_all_there, node)),
    );
    troubles.extend(idle(picture, shards));
}

/// The finding for running nodes that cannot reach each other, because some have forgotten them or their addresses
/// changed.
///
/// Every such pair gets a `CLUSTER MEET`. Gossip from one node is not enough, because others ignore a node that they
/// were recently told to forget.
fn strangers(picture: &Picture<'_>) -> Option<Trouble> {
    let mut meetings = Vec::new();
    for on in picture.views.keys() {
        for node in picture.strangers_to(on) {
            let address = picture.places[node].to_owned();
            meetings.push(Step::Meet {
                on: (*on).clone(),
                node: node.clone(),
                address,
            });
        }
    }
    let first = meetings.first()?;
    let Step::Meet { on, node, .. } = first else {
        return None;
    };
    let more = meetings.len() - 1;
    let problem = format!(
        "{} cannot reach {}, which is running{}",
        named(picture, on),
        named(picture, node),
        if more > 0 {
            format!("; {more} more pairs")
        } else {
            String::new()
        }
    );
    Some(trouble(
        "node.unknown",
        Severity::Critical,
        problem,
        Repair::Steps(meetings),
    ))
}

/// The finding for a node that lost its `nodes.conf` but kept its data, or that belongs to another cluster.
fn stray(address: &str, view: &View, shards: &[Shard]) -> Trouble {
    let problem = format!(
        "{address} does not know this cluster, and has {} keys: it lost its `nodes.conf`, or belongs to another cluster",
        view.keys
    );
    let remedy = match shards.iter().find(|shard| !shard.answers && view.keys > 0) {
        Some(Shard { master, slots, .. }) => format!(
            "delete nothing: it may have the only copy of slots {slots}. If it was {master}, it can get that name back: see \
             \"A master that has lost its name\" in docs/redis.md"
        ),
        None => format!(
            "if it was a member, the cluster has its data except for unreplicated writes: run `quorate redis add --delete-its-data \
             {address} NODE`, with any other node as NODE. If it belongs to another cluster, stop listing it"
        ),
    };
    trouble("node.stray", Severity::Warning, problem, Repair::Person { remedy })
}

/// The finding for an empty server that can replace a lost node, as after a disk replacement. It joins and replicates
/// the master with the fewest replicas. If its address is new, as a pod's is, it is admitted only when some master has
/// no replica.
fn replaced(picture: &Picture<'_>, shards: &[Shard]) -> Option<Trouble> {
    let is_needed = shards.iter().any(|shard| shard.answers && shard.replicas.is_empty());
    let is_missed = |node: &&NodeId| is_ghost(picture, shards, node) || is_needed && is_gone(picture, shards, node);
    let gone = picture.known().find(is_missed)?;
    let empty = |view: &View| {
        let own = view.own();
        view.keys == 0 && own.is_some_and(|own| own.role == Role::Master && own.slots.is_empty())
    };
    let (new, view) = picture.views.iter().find(|(_, view)| empty(view))?;
    let place = *picture.places.get(new)?;
    let step = if view.nodes.len() > 1 {
        attach(picture, new, None).ok()?
    } else {
        Step::Meet {
            on: shards.iter().find(|shard| shard.answers)?.master.clone(),
            node: (*new).clone(),
            address: place.to_owned(),
        }
    };
    let problem = format!("{gone} is gone, and the empty server {place} can replace it");
    Some(trouble(
        "node.replaced",
        Severity::Warning,
        problem,
        Repair::Steps(vec![step]),
    ))
}

/// Whether a node is dead, owns no slots and is not the target of a migration.
fn is_gone(picture: &Picture<'_>, shards: &[Shard], node: &NodeId) -> bool {
    // Forgetting the target ends a migration, which would lose the keys that have already moved.
    picture.is_dead(node)
        && shards.iter().all(|shard| shard.master != *node)
        && bound_for(picture, node).next().is_none()
}

/// Whether a node ID is stale: the node is gone, and its address is unknown or used by another node.
fn is_ghost(picture: &Picture<'_>, shards: &[Shard], node: &NodeId) -> bool {
    let taken =
        |address: &str| picture.places.values().any(|place| *place == address) || picture.strays.contains_key(address);
    is_gone(picture, shards, node) && picture.address(node).is_none_or(taken)
}

/// The finding for a dead node without slots. It is forgotten if its ID is stale or all configured servers are
/// reachable.
fn ghost(picture: &Picture<'_>, shards: &[Shard], are_all_there: bool, node: &NodeId) -> Option<Trouble> {
    if !is_gone(picture, shards, node) {
        return None;
    }
    let is_ghost = is_ghost(picture, shards, node);
    if are_all_there || is_ghost {
        let knowing = picture.others(node).map(|(on, _)| Step::Forget {
            on: on.clone(),
            node: node.clone(),
        });
        let problem = if is_ghost {
            format!("{node} is a stale node ID: its server has a new ID")
        } else {
            let name = named(picture, node);
            format!("{name} is down but not needed: as many servers are reachable as the supervisors' `nodes` lists")
        };
        let repair = Repair::Steps(knowing.collect());
        return Some(trouble("node.ghost", Severity::Notice, problem, repair));
    }
    let problem = format!("{} is down", named(picture, node));
    let remedy = "restart it; if it is permanently lost, run `quorate redis remove`";
    let repair = Repair::Person {
        remedy: remedy.to_owned(),
    };
    Some(trouble("node.down", Severity::Warning, problem, repair))
}

/// Members that are masters without slots and keys.
pub(super) fn idle_masters<'a>(picture: &Picture<'a>) -> Vec<&'a NodeId> {
    let idle = picture.views.iter().filter(|(_, view)| {
        view.keys == 0
            && view
                .own()
                .is_some_and(|own| own.role == Role::Master && own.slots.is_empty() && own.importing.is_empty())
    });
    // A node that no other node knows was removed from the cluster.
    let idle = idle.filter(|(id, _)| picture.others(id).next().is_some());
    let idle = idle.filter(|(id, _)| picture.slots_of(Some(id)).is_empty());
    idle.map(|(id, _)| *id).collect()
}

/// The findings for masters without slots. Each becomes a replica of a master that has none, if there is one.
fn idle(picture: &Picture<'_>, shards: &[Shard]) -> Vec<Trouble> {
    let idle = idle_masters(picture);
    let bare = shards.iter().filter(|shard| shard.answers && shard.replicas.is_empty());
    let mut bare = apart(picture, &idle, bare.map(|shard| &shard.master).collect()).into_iter();
    idle.into_iter()
        .map(|node| {
            let problem = format!("{} is a master without slots and keys", named(picture, node));
            let repair = match bare.next() {
                Some(master) => Repair::Steps(vec![Step::Replicate {
                    node: node.clone(),
                    master: master.clone(),
                }]),
                None => Repair::Person {
                    remedy: "assign it slots with `quorate redis rebalance`, or remove it with `quorate redis remove`"
                        .to_owned(),
                },
            };
            trouble("master.empty", Severity::Notice, problem, repair)
        })
        .collect()
}

/// Orders the masters so that as few as possible share a machine with the node at the same index in `nodes`.
fn apart<'a>(picture: &Picture<'_>, nodes: &[&NodeId], mut masters: Vec<&'a NodeId>) -> Vec<&'a NodeId> {
    // A swap is kept only if it reduces the number of pairs that share a machine.
    let together = |masters: &[&NodeId], nth: usize| {
        let pair = nodes.get(nth).zip(masters.get(nth));
        pair.is_some_and(|(node, master)| picture.share_a_machine(node, master))
    };
    for one in 0..masters.len().min(nodes.len()) {
        for other in 0..masters.len() {
            if !together(&masters, one) {
                break;
            }
            let before = usize::from(together(&masters, other)) + 1;
            masters.swap(one, other);
            if usize::from(together(&masters, one)) + usize::from(together(&masters, other)) >= before {
                masters.swap(one, other);
            }
        }
    }
    masters
}
