//! Repairs interrupted slot migrations.
//!
//! Inputs: each node's migrating and importing flags, and the slots in which it has keys without owning them. Rule: a
//! torn slot is reopened and finished immediately. Other open slots are left alone while a migration is running;
//! otherwise they are finished if source and target agree, and their keys return to the owner if not. Invariant: each
//! slot gets at most one repair, and a migration whose unreachable target may have the only copy of keys is not
//! cancelled.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::redis::{ConflictWinner, NodeId, Observations, Role, SlotMigration, SlotSet, Step};

use super::cluster_view::ClusterView;
use super::diagnosis::{Awaited, Diagnosis, Remedy, Response};
use super::problem::{Problem, SlotProblem};

pub(super) fn examine(cluster: &ClusterView<'_>, findings: &mut Vec<Diagnosis>) {
    let torn = torn(cluster);
    findings.extend(repair_torn(cluster, &torn));
    if cluster.views.values().any(|view| view.migration_active) {
        let problem = Problem::Slot(SlotProblem::MigrationRunning);
        findings.push(Diagnosis::new(problem, Response::Wait(Awaited::MigrationEnd)));
        return;
    }
    let own = cluster.views.values().filter_map(|view| view.own_line());
    let open: BTreeSet<u16> = own
        .flat_map(|own| own.migrating.keys().chain(own.importing.keys()).copied())
        .collect();
    // Two repairs of one slot would both be executed, and the second would undo the first on only some nodes.
    let is_torn = |slot: &u16| torn.iter().any(|(other, ..)| other == slot);
    let open = open.into_iter().filter(|slot| !is_torn(slot));
    let mut found: Vec<Diagnosis> = open.filter_map(|slot| diagnose_open_slot(cluster, slot)).collect();
    // The open slots of an unreachable target share one problem.
    found.dedup_by(|one, other| one.problem == other.problem);
    findings.extend(found);
}

/// The open migrations on which source and target agree.
#[must_use]
pub fn open_migrations(observations: &Observations) -> Vec<SlotMigration> {
    let cluster = ClusterView::new(observations);
    let mut open: BTreeMap<(&NodeId, &NodeId), SlotSet> = BTreeMap::new();
    for target in cluster
        .views
        .values()
        .filter_map(|view| view.own_line())
        .filter(|own| own.role == Role::Master)
    {
        for (slot, source) in migrating_to(&cluster, &target.id) {
            if target.importing.get(&slot) == Some(source) && cluster.owner(slot) == Some(source) {
                open.entry((source, &target.id)).or_default().insert(slot..=slot);
            }
        }
    }
    open.into_iter()
        .map(|((from, to), slots)| SlotMigration {
            from: from.clone(),
            to: to.clone(),
            slots,
        })
        .collect()
}

/// The slots for which routers hold requests, because the owner would report migrated keys as missing.
pub(super) fn blocked_slots(cluster: &ClusterView<'_>) -> BTreeSet<u16> {
    let unaware = torn(cluster)
        .into_iter()
        .filter(|(.., winner)| *winner == ConflictWinner::Target);
    unaware.map(|(slot, ..)| slot).collect()
}

/// A slot, its source, its target, and the side whose copy of a key is kept.
type TornSlot<'a> = (u16, &'a NodeId, &'a NodeId, ConflictWinner);

/// Slots whose source or target was replaced during the migration. The successor may not know of the migration, and
/// then reports keys that are on the other side as missing. The other side still considers the former master the owner;
/// soon it knows no owner and refuses the slot.
fn torn<'a>(cluster: &ClusterView<'a>) -> Vec<TornSlot<'a>> {
    let masters = || {
        let own = cluster
            .views
            .iter()
            .filter_map(|(id, view)| Some((*id, view.own_line()?)));
        own.filter(|(_, own)| own.role == Role::Master)
    };
    let mut torn = Vec::new();
    for (to, own) in masters() {
        for (slot, from) in &own.importing {
            let owner = cluster.owner(*slot).filter(|owner| *owner != to && *owner != from);
            let owner_line = owner.and_then(|owner| cluster.views.get(owner)?.own_line());
            let winner = match owner_line {
                // The successor learnt of the migration when it took over, so it never served keys that had already
                // moved.
                Some(own) if own.migrating.contains_key(slot) => ConflictWinner::Source,
                _ => ConflictWinner::Target,
            };
            torn.extend(
                owner
                    .filter(|_| owner_line.is_some())
                    .map(|owner| (*slot, owner, to, winner)),
            );
        }
    }
    for (from, own) in masters() {
        for (slot, to) in &own.migrating {
            // The successor of an unreachable target is the master that has inherited its importing flag.
            let inheritor = || masters().find(|(_, other)| other.importing.get(slot) == Some(from));
            let successor = match cluster.views.get(to) {
                Some(view) => view.master(),
                None => inheritor().map(|(inheritor, _)| inheritor),
            };
            let owns = cluster.owner(*slot) == Some(from);
            let successor = successor.filter(|next| owns && *next != from);
            torn.extend(successor.map(|successor| (*slot, from, successor, ConflictWinner::Source)));
        }
    }
    torn
}

fn repair_torn(cluster: &ClusterView<'_>, torn: &[TornSlot<'_>]) -> Option<Diagnosis> {
    let (slot, from, to, _) = torn.first()?;
    let problem = Problem::Slot(SlotProblem::Torn {
        slot: *slot,
        from: cluster.named(from),
        to: cluster.named(to),
        more_slots: torn.len() - 1,
    });
    let reopens = torn.iter().map(|(slot, from, to, _)| Step::ReopenMigration {
        slot: *slot,
        from: (*from).clone(),
        to: (*to).clone(),
    });
    // Finish immediately: later there is no way to tell which copy of a key is newer.
    let finishes = torn.iter().map(|(slot, from, to, winner)| Step::FinishMigration {
        slot: *slot,
        from: (*from).clone(),
        to: (*to).clone(),
        winner: *winner,
    });
    let steps = reopens.chain(finishes).collect();
    Some(Diagnosis::new(problem, Response::Steps(steps)))
}

fn diagnose_open_slot(cluster: &ClusterView<'_>, slot: u16) -> Option<Diagnosis> {
    let owner = cluster.owner(slot)?;
    let target = cluster
        .views
        .get(owner)
        .and_then(|view| view.own_line()?.migrating.get(&slot));
    let is_importing = |node: &NodeId| {
        let own = cluster.views.get(node).and_then(|view| view.own_line());
        own.is_some_and(|own| own.importing.contains_key(&slot))
    };
    let problem = Problem::Slot(SlotProblem::PartiallyMigrated {
        slot,
        owner: cluster.named(owner),
    });
    let steps = match target {
        Some(to) if !cluster.views.contains_key(to) => {
            return Some(diagnose_unreachable_target(cluster, slot, owner, to, problem));
        }
        Some(to) if is_importing(to) => vec![Step::FinishMigration {
            slot,
            from: owner.clone(),
            to: to.clone(),
            winner: ConflictWinner::Source,
        }],
        // Any other node that is importing the slot may hold keys that belong to the owner.
        _ => {
            let importers = cluster
                .views
                .iter()
                .filter(|(node, _)| **node != owner && is_importing(node));
            let mut steps: Vec<Step> = importers
                .filter_map(|(node, view)| match view.master() {
                    None => Some(Step::ReturnKeys {
                        slot,
                        from: (*node).clone(),
                        to: owner.clone(),
                    }),
                    // Valkey replicas have their master's flags and keep those of a former master. Only a master can
                    // clear them, and its command is replicated.
                    Some(master) => (!is_importing(master)).then(|| Step::SetStable {
                        node: master.clone(),
                        slot,
                    }),
                })
                .collect();
            if target.is_some() {
                steps.push(Step::SetStable {
                    node: owner.clone(),
                    slot,
                });
            }
            steps
        }
    };
    // Whether an unreachable owner redirects clients to the migrated keys is unknown.
    let reports_missing = cluster.views.contains_key(owner) && target.is_none() && !steps.is_empty();
    if let Some(holder) = key_holders(cluster, slot, owner).next().filter(|_| reports_missing) {
        let (holder, owner) = (cluster.named(holder), cluster.named(owner));
        let problem = Problem::Slot(SlotProblem::StrandedKeys { slot, holder, owner });
        return Some(Diagnosis::new(problem, Response::Steps(steps)));
    }
    (!steps.is_empty()).then(|| Diagnosis::new(problem, Response::Steps(steps)))
}

/// Other masters that have keys of a slot.
fn key_holders<'a>(cluster: &ClusterView<'a>, slot: u16, owner: &NodeId) -> impl Iterator<Item = &'a NodeId> {
    let others = cluster.views.iter().filter(move |(id, _)| **id != owner);
    others.filter_map(move |(id, view)| view.stranded_slots.contains(slot).then_some(*id))
}

/// The slots that are migrating to a node, each with its owner.
pub(super) fn migrating_to<'a>(cluster: &ClusterView<'a>, to: &NodeId) -> impl Iterator<Item = (u16, &'a NodeId)> {
    let masters = cluster.views.iter().filter(|(_, view)| view.master().is_none());
    let leaving = masters.flat_map(|(id, view)| {
        let moves = view.own_line().into_iter().flat_map(|own| &own.migrating);
        moves.map(move |(slot, receiver)| (*slot, *id, receiver))
    });
    leaving.filter_map(move |(slot, from, receiver)| (receiver == to).then_some((slot, from)))
}

/// The steps that cancel a migration and return the slot's keys from other masters to the owner.
pub(super) fn cancel_migration(cluster: &ClusterView<'_>, slot: u16, owner: &NodeId) -> Vec<Step> {
    let set_stable = Step::SetStable {
        node: owner.clone(),
        slot,
    };
    let returns = key_holders(cluster, slot, owner).map(|holder| Step::ReturnKeys {
        slot,
        from: holder.clone(),
        to: owner.clone(),
    });
    std::iter::once(set_stable).chain(returns).collect()
}

/// The finding for an open slot whose target is unreachable. The migrated keys are on `to`, or on a replica that Redis
/// has elected in its place, which can be identified only by those keys.
fn diagnose_unreachable_target(
    cluster: &ClusterView<'_>,
    slot: u16,
    owner: &NodeId,
    to: &NodeId,
    problem: Problem,
) -> Diagnosis {
    let target = cluster.named(to);
    if !cluster.slots_of(Some(to)).is_empty() {
        return Diagnosis::new(problem, Response::Wait(Awaited::TargetOrSuccessor(target)));
    }
    if migrating_to(cluster, to).any(|(slot, from)| key_holders(cluster, slot, from).next().is_some()) {
        let steps = cancel_migration(cluster, slot, owner);
        return Diagnosis::new(problem, Response::Steps(steps));
    }
    // A master that had no slots yet cannot have a successor.
    let problem = Problem::Slot(SlotProblem::TargetDown { target });
    Diagnosis::new(problem, Response::Operator(Remedy::RestartOrRemoveTarget(to.clone())))
}
