//! Repairs slot ownership.
//!
//! Rule: an unassigned slot goes to the master that has its keys, or else to the owner of the preceding slot, and only
//! when all nodes are reachable. An owner claims again the slots that it dropped without the others learning of it. A
//! master withdraws a claim on part of another's slots. The last two checks are skipped during a migration.

use std::collections::BTreeMap;

use quorate_model::redis::{NodeId, NodeLine, Role, SLOTS, SlotSet, Step, View};

use super::cluster_view::ClusterView;
use super::diagnosis::{Diagnosis, Remedy, Response};
use super::problem::{Problem, SlotProblem};

pub(super) fn examine(cluster: &ClusterView<'_>, findings: &mut Vec<Diagnosis>) {
    let unassigned = cluster.slots_of(None);
    if !unassigned.is_empty() {
        let response = assign_owners(cluster, &unassigned);
        let problem = Problem::Slot(SlotProblem::Unassigned { slots: unassigned });
        findings.push(Diagnosis::new(problem, response));
    }
    // During a migration the source can give up a slot before the target has claimed it.
    if !cluster.views.values().any(|view| view.migration_active) {
        findings.extend(cluster.views.keys().filter_map(|node| dropped_slots(cluster, node)));
        findings.extend(contested(cluster));
    }
}

/// Assigns each unassigned slot to the master that has its keys, or else to the owner of the preceding slot. If that is
/// ambiguous, an operator decides.
fn assign_owners(cluster: &ClusterView<'_>, slots: &SlotSet) -> Response {
    if let Some(unreachable) = cluster.known_nodes().find(|node| !cluster.views.contains_key(node)) {
        return Response::Operator(Remedy::StartPossibleKeyHolder(cluster.named(unreachable)));
    }
    let is_master = |view: &View| view.own_line().is_some_and(|own| own.role == Role::Master);
    let masters = || cluster.views.iter().filter(|(_, view)| is_master(view));
    let mut shares: BTreeMap<&NodeId, SlotSet> = BTreeMap::new();
    let mut last = cluster.owner(0);
    for slot in 0..SLOTS {
        if let Some(owner) = cluster.owner(slot) {
            last = Some(owner);
        }
        if !slots.contains(slot) {
            continue;
        }
        let mut key_holders = masters()
            .filter(|(_, view)| view.stranded_slots.contains(slot))
            .map(|(id, _)| *id);
        let new_owner = match (key_holders.next(), key_holders.next()) {
            (Some(one), Some(other)) => {
                let (one, other) = (cluster.named(one), cluster.named(other));
                return Response::Operator(Remedy::ChooseKeyHolder { slot, one, other });
            }
            (Some(one), None) => Some(one),
            (None, _) => last.or_else(|| masters().map(|(id, _)| *id).next()),
        };
        let Some(new_owner) = new_owner else {
            return Response::Operator(Remedy::ProvideMaster);
        };
        shares.entry(new_owner).or_default().insert(slot..=slot);
    }
    let claims = shares.into_iter().map(|(node, slots)| Step::Claim {
        node: node.clone(),
        slots,
    });
    Response::Steps(claims.collect())
}

/// The finding for slots that their owner no longer claims while the other nodes still redirect clients to it.
fn dropped_slots(cluster: &ClusterView<'_>, node: &NodeId) -> Option<Diagnosis> {
    let view = cluster.views.get(node).filter(|view| !view.is_partial)?;
    let own = view.own_line()?;
    // A node that has just become a replica has not dropped any slots.
    if own.role != Role::Master {
        return None;
    }
    let attributed_slots = cluster.slots_of(Some(node));
    if attributed_slots == own.slots {
        return None;
    }
    // A slot that it handed over belongs to the target, even if the target died before announcing that.
    let receiver = |slot: u16| view.nodes.values().find(|line| line.slots.contains(slot));
    let is_declined = |to: &NodeLine, slot: u16| {
        let other = cluster
            .views
            .get(&to.id)
            .filter(|other| other.id != *node && other.master().is_none());
        other
            .and_then(|other| other.nodes.get(node))
            .is_some_and(|line| line.slots.contains(slot))
    };
    let is_dropped = |slot: &u16| receiver(*slot).is_none_or(|to| is_declined(to, *slot));
    let slots: SlotSet = attributed_slots.iter().filter(is_dropped).collect();
    let mut others = cluster.views.values().filter_map(|view| view.own_line());
    let claimed = others.any(|own| slots.iter().any(|slot| own.slots.contains(slot)));
    if slots.is_empty() || claimed {
        return None;
    }
    let problem = Problem::Slot(SlotProblem::DroppedByOwner {
        owner: cluster.named(node),
        slots: slots.clone(),
    });
    // Each of the two redirects clients to the other, and either may have keys.
    let returns = slots.iter().filter_map(|slot| {
        Some(Step::ReturnKeys {
            slot,
            from: receiver(slot)?.id.clone(),
            to: node.clone(),
        })
    });
    let claim = Step::Claim {
        node: node.clone(),
        slots: slots.clone(),
    };
    let steps = std::iter::once(claim).chain(returns).collect();
    Some(Diagnosis::new(problem, Response::Steps(steps)))
}

/// The finding for a master that claims some of another's slots with a higher config epoch. The owner deletes its keys
/// in those slots as soon as it learns of the claim.
fn contested(cluster: &ClusterView<'_>) -> Option<Diagnosis> {
    let masters = || {
        cluster
            .views
            .values()
            .filter_map(|view| view.own_line())
            .filter(|own| own.role == Role::Master)
    };
    let mut inconsistent = masters().filter(|own| own.slots != cluster.slots_of(Some(&own.id)));
    let (claimant, owner, slots) = inconsistent.find_map(|one| {
        let mut pairs = masters().flat_map(|other| [(one, other), (other, one)]);
        pairs.find_map(|(claimant, owner)| Some((claimant, owner, wrongly_claimed(claimant, owner)?)))
    })?;
    let problem = Problem::Slot(SlotProblem::Contested {
        claimant: cluster.named(&claimant.id),
        owner: cluster.named(&owner.id),
        slots: slots.clone(),
    });
    let step = Step::WithdrawClaim {
        node: claimant.id.clone(),
        owner: owner.id.clone(),
        slots,
    };
    Some(Diagnosis::new(problem, Response::Steps(vec![step])))
}

/// The slots that `claimant` wrongly claims from `owner`. Two masters also claim the same slot at the end of its
/// migration, and all slots after a takeover; those claims are legitimate.
fn wrongly_claimed(claimant: &NodeLine, owner: &NodeLine) -> Option<SlotSet> {
    if claimant.config_epoch <= owner.config_epoch || !owner.migrating.is_empty() {
        return None;
    }
    let both: SlotSet = owner
        .slots
        .iter()
        .filter(|slot| claimant.slots.contains(*slot))
        .collect();
    (!both.is_empty() && both != owner.slots && both != claimant.slots).then_some(both)
}
