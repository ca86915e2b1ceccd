//! Plans the slot migrations for rebalancing, resharding and removing a master.
//!
//! Inputs: one poll and the requested distribution. Rule: masters above their share give slots to those below it.
//! Invariant: no migration is planned while a slot is open, the cluster has a critical finding other than a master
//! refusing writes, or the target could refuse or lose the keys.

use std::collections::BTreeMap;

use quorate_model::redis::{
    NodeId, Observation, Observations, RedisFinding, Replication, Role, SLOTS, SlotMigration, SlotSet,
};
use quorate_model::{CodeGroup, FindingCode, Severity};

use super::cluster_view::ClusterView;
use super::examine::examine;
use super::refusal::Refusal;

/// With fewer masters that own slots, no majority remains to elect a replica when one fails.
const MASTERS_MIN: usize = 3;
/// The shortest accepted prefix of a node ID. A shorter one is too likely to be a mistake.
const NAME_MIN: usize = 4;
/// No rebalancing is done if every master is within 1/n of its share.
const TOLERANCE_DIVISOR: usize = 50;

/// The slots that a master should receive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SlotSelection {
    /// This many slots from these masters, or from all others if the list is empty. The master with the most slots
    /// gives first.
    Number(usize, Vec<NodeId>),
    /// Exactly these slots.
    Slots(SlotSet),
}

/// The node with this address or ID prefix.
///
/// # Errors
/// No node matches, or several do.
pub fn find_node(observations: &Observations, name: &str) -> Result<NodeId, Refusal> {
    let cluster = ClusterView::new(observations);
    let by_address = cluster.known_nodes().find(|id| cluster.address(id) == Some(name));
    if let Some(id) = by_address {
        return Ok(id.clone());
    }
    let mut named = cluster
        .known_nodes()
        .filter(|id| name.len() >= NAME_MIN && id.as_str().starts_with(name));
    match (named.next(), named.next()) {
        (Some(id), None) => Ok(id.clone()),
        (Some(_), Some(_)) => Err(Refusal::AmbiguousPrefix(name.to_owned())),
        (None, _) => Err(Refusal::UnknownName(name.to_owned())),
    }
}

/// The migrations that give every reachable master its weighted share of the slots. The default weight is 1.
///
/// # Errors
/// The cluster must be repaired first, or too few masters would remain.
pub fn rebalance(observations: &Observations, weights: &BTreeMap<NodeId, u32>) -> Result<Vec<SlotMigration>, Refusal> {
    let cluster = healthy_view(observations)?;
    let masters = masters(&cluster);
    if let Some(unknown) = weights.keys().find(|id| !masters.contains_key(*id)) {
        return Err(Refusal::WeightOnNonMaster(unknown.clone()));
    }
    let weight = |id: &NodeId| {
        weights
            .get(id)
            .map_or(1, |weight| usize::try_from(*weight).unwrap_or(usize::MAX))
    };
    let all: usize = masters.keys().map(|id| weight(id)).sum();
    if masters.keys().filter(|id| weight(id) > 0).count() < MASTERS_MIN {
        return Err(Refusal::TooFewMastersLeft { min: MASTERS_MIN });
    }
    let mut wanted: BTreeMap<&NodeId, usize> = masters
        .keys()
        .map(|id| (*id, usize::from(SLOTS) * weight(id) / all.max(1)))
        .collect();
    // The remainder of the division goes to the masters with the most slots.
    let mut order: Vec<&NodeId> = masters.keys().copied().filter(|id| weight(id) > 0).collect();
    order.sort_by_key(|id| std::cmp::Reverse(masters[*id].len()));
    let rest = usize::from(SLOTS) - wanted.values().sum::<usize>();
    for id in order.iter().cycle().take(rest) {
        *wanted.entry(*id).or_default() += 1;
    }
    let is_within_tolerance =
        |(id, slots): (&&NodeId, &SlotSet)| slots.len().abs_diff(wanted[*id]) * TOLERANCE_DIVISOR <= wanted[*id];
    if masters.iter().all(is_within_tolerance) {
        return Ok(Vec::new());
    }
    check_targets(&cluster, redistribute(masters, &wanted))
}

/// The remainder of a [`rebalance`] that began with these `masters`. A weight passes to the replica that has replaced
/// its master.
///
/// # Errors
/// As [`rebalance`].
pub fn resume_rebalance(
    observations: &Observations,
    weights: &BTreeMap<NodeId, u32>,
    masters: &[NodeId],
) -> Result<Vec<SlotMigration>, Refusal> {
    let cluster = ClusterView::new(observations);
    let weight_holder = |(id, weight): (&NodeId, &u32)| match cluster.views.get(id).and_then(|view| view.master()) {
        // A master that gives away its last slot becomes a replica of the receiver, which must not inherit its weight.
        Some(master) if masters.contains(master) => None,
        master => Some((master.unwrap_or(id).clone(), *weight)),
    };
    rebalance(observations, &weights.iter().filter_map(weight_holder).collect())
}

/// The migrations that bring the `wanted` slots to the master `to`.
///
/// # Errors
/// The cluster must be repaired first, or the sources do not have enough slots.
pub fn reshard(
    observations: &Observations,
    to: &NodeId,
    wanted: &SlotSelection,
) -> Result<Vec<SlotMigration>, Refusal> {
    let cluster = healthy_view(observations)?;
    let mut masters = masters(&cluster);
    if !cluster.views.contains_key(to) {
        return Err(Refusal::TargetUnreachable(cluster.named(to)));
    }
    if masters.remove(to).is_none() {
        let follows = cluster.views.get(to).and_then(|view| view.master());
        return Err(Refusal::TargetNotMaster {
            target: to.clone(),
            follows: follows.map(|master| cluster.named(master)),
        });
    }
    let (number, donors) = match wanted {
        SlotSelection::Slots(slots) => {
            let planned = masters.into_iter().map(|(from, owned_slots)| SlotMigration {
                from: from.clone(),
                to: to.clone(),
                slots: slots.iter().filter(|slot| owned_slots.contains(*slot)).collect(),
            });
            return check_targets(
                &cluster,
                planned.filter(|migration| !migration.slots.is_empty()).collect(),
            );
        }
        SlotSelection::Number(number, donors) => (*number, donors),
    };
    if let Some(unknown) = donors.iter().find(|id| !masters.contains_key(id)) {
        return Err(Refusal::InvalidSource(unknown.clone()));
    }
    masters.retain(|id, _| donors.is_empty() || donors.contains(id));
    let mut left: BTreeMap<&NodeId, usize> = masters.iter().map(|(id, slots)| (*id, slots.len())).collect();
    if left.values().sum::<usize>() < number {
        return Err(Refusal::SourcesLackSlots { requested: number });
    }
    for _ in 0..number {
        if let Some(most) = left.values_mut().max() {
            *most -= 1;
        }
    }
    let gives = |(from, slots): (&NodeId, SlotSet)| SlotMigration {
        from: from.clone(),
        to: to.clone(),
        slots: split(&slots, left[from]).1,
    };
    let planned = masters.into_iter().map(gives);
    check_targets(
        &cluster,
        planned.filter(|migration| !migration.slots.is_empty()).collect(),
    )
}

/// The remainder of `started`, the migrations of a [`reshard`] whose target owned the slot `anchor_slot`. If the target has
/// failed over, its successor receives the slots.
///
/// # Errors
/// The cluster must be repaired first, or the target is no longer a master and has no successor.
pub fn resume_reshard(
    observations: &Observations,
    anchor_slot: Option<u16>,
    started: &[SlotMigration],
) -> Result<Vec<SlotMigration>, Refusal> {
    let Some(SlotMigration { to, .. }) = started.first() else {
        return Ok(Vec::new());
    };
    let cluster = healthy_view(observations)?;
    let masters = masters(&cluster);
    let requested_slots: SlotSet = started.iter().flat_map(|migration| migration.slots.iter()).collect();
    let follows = cluster.views.get(to).and_then(|view| view.master());
    let is_successor = |(id, slots): &(&&NodeId, &SlotSet)| match anchor_slot {
        Some(slot) => slots.contains(slot),
        // A target without slots may have been made a replica of any master.
        None => {
            let gives = started.iter().any(|migration| migration.from == ***id);
            follows == Some(**id) && !gives && slots.iter().all(|slot| requested_slots.contains(slot))
        }
    };
    let successor = masters.iter().find(is_successor).filter(|_| !masters.contains_key(to));
    let to = successor.map_or(to, |(id, _)| *id);
    reshard(observations, to, &SlotSelection::Slots(requested_slots))
}

/// The migrations that move all of a master's slots to the masters with the fewest.
///
/// # Errors
/// The cluster must be repaired first, or too few masters would remain.
pub fn vacate(observations: &Observations, node: &NodeId) -> Result<Vec<SlotMigration>, Refusal> {
    let cluster = healthy_view(observations)?;
    let masters = masters(&cluster);
    let slots = masters.get(node).map_or(0, SlotSet::len);
    if slots == 0 {
        return Ok(Vec::new());
    }
    if masters.len() <= MASTERS_MIN {
        return Err(Refusal::TooFewMastersLeft { min: MASTERS_MIN });
    }
    let mut wanted: BTreeMap<&NodeId, usize> = masters.iter().map(|(id, slots)| (*id, slots.len())).collect();
    wanted.remove(node);
    for _ in 0..slots {
        if let Some(fewest) = wanted.values_mut().min() {
            *fewest += 1;
        }
    }
    check_targets(&cluster, redistribute(masters, &wanted))
}

/// Returns the migrations if every target can accept and keep the keys. A slot would be stuck half migrated at a full
/// master.
fn check_targets(cluster: &ClusterView<'_>, planned: Vec<SlotMigration>) -> Result<Vec<SlotMigration>, Refusal> {
    if let Some(full) = cluster
        .views
        .values()
        .find(|view| view.aof_write_failed && !planned.is_empty())
    {
        return Err(Refusal::DiskFailing(full.id.clone()));
    }
    let refusal = planned.iter().find_map(|migration| {
        let target = migration.to.clone();
        if let Some(error) = cluster.views.get(&target)?.write_refusal.clone() {
            return Some(Refusal::TargetRefusesWrites { target, error });
        }
        let replica = cluster.named(lagging_replica(cluster, &target)?);
        Some(Refusal::TargetReplicaLagging { target, replica })
    });
    refusal.map_or(Ok(planned), Err)
}

/// A lagging replica of `master`, unless another replica is in sync. A replica that has only just fallen
/// behind can still take over, and would lack keys of any age that were migrated meanwhile. A dead replica, or one in
/// its initial synchronization, cannot take over.
fn lagging_replica<'a>(cluster: &ClusterView<'a>, master: &NodeId) -> Option<&'a NodeId> {
    let follows = |id: &&NodeId| cluster.majority_reports(id, |line| line.master() == Some(master));
    let replicas: Vec<&NodeId> = cluster.known_nodes().filter(follows).collect();
    let replication_of = |id: &NodeId| cluster.views.get(id).map(|view| &view.replication);
    // A *stalled* replica has stopped acknowledging, although its link is reported as up.
    let is_stalled = |id: &NodeId| cluster.views.get(id).is_some_and(|view| cluster.is_stalled(view));
    let lags = |id: &&&NodeId| match replication_of(id) {
        Some(replication_of) => (replication_of.down_ms.is_some() && !replication_of.syncing) || is_stalled(id),
        None => cluster.observation(id) == Some(&Observation::Unresponsive) || !cluster.is_dead(id),
    };
    let is_covered = replicas
        .iter()
        .filter(|id| !is_stalled(id))
        .filter_map(|id| replication_of(id))
        .any(Replication::is_in_sync);
    replicas.iter().find(lags).copied().filter(|_| !is_covered)
}

/// The cluster view, provided that no finding blocks a migration.
pub(super) fn healthy_view(observations: &Observations) -> Result<ClusterView<'_>, Refusal> {
    let report = examine(observations);
    // A master that refuses writes does not block: migrating slots away is the remedy when it is full.
    let is_blocking = |finding: &RedisFinding| {
        (finding.severity == Severity::Critical && finding.code != FindingCode::MasterRefuses)
            || finding.code.is_in(CodeGroup::Slot)
    };
    match report
        .findings
        .into_iter()
        .find(is_blocking)
        .map(|it| Box::new(it.finding))
    {
        Some(finding) if finding.code == FindingCode::SlotMoving => Err(Refusal::MigrationRunning(finding)),
        Some(finding) => Err(Refusal::NeedsRepair(finding)),
        None => Ok(ClusterView::new(observations)),
    }
}

/// The reachable masters, including those without slots.
fn masters<'a>(cluster: &ClusterView<'a>) -> BTreeMap<&'a NodeId, SlotSet> {
    let is_master = |id: &NodeId| {
        let own = cluster.views.get(id).and_then(|view| view.own_line());
        own.is_some_and(|own| own.role == Role::Master)
    };
    // A node that no other node knows is not a member yet.
    let known = |id: &NodeId| cluster.peer_reports(id).next().is_some();
    let masters = cluster.views.keys().filter(|id| is_master(id) && known(id));
    masters.map(|id| (*id, cluster.slots_of(Some(id)))).collect()
}

/// The migrations from masters above their `wanted` count to those below it. A master missing from `wanted` gives up
/// all its slots.
fn redistribute(masters: BTreeMap<&NodeId, SlotSet>, wanted: &BTreeMap<&NodeId, usize>) -> Vec<SlotMigration> {
    let lacks = |(id, slots): (&&NodeId, &SlotSet)| {
        let lacking = wanted.get(*id)?.checked_sub(slots.len())?;
        (lacking > 0).then(|| ((*id).clone(), lacking))
    };
    let mut receivers: Vec<(NodeId, usize)> = masters.iter().filter_map(lacks).collect();
    let mut planned = Vec::new();
    for (from, slots) in masters {
        let (_, mut surplus) = split(&slots, wanted.get(from).copied().unwrap_or(0));
        while let Some((to, lacking)) = receivers.last_mut().filter(|_| !surplus.is_empty()) {
            let (gives, rest) = split(&surplus, *lacking);
            *lacking -= gives.len();
            planned.push(SlotMigration {
                from: from.clone(),
                to: to.clone(),
                slots: gives,
            });
            surplus = rest;
            if *lacking == 0 {
                receivers.pop();
            }
        }
    }
    planned
}

/// Splits the set after its `first` lowest slots.
fn split(slots: &SlotSet, first: usize) -> (SlotSet, SlotSet) {
    (slots.iter().take(first).collect(), slots.iter().skip(first).collect())
}
