//! The slot map, merged from the `CLUSTER NODES` output of several nodes.
//!
//! Inputs: the reports of one poll and the previous map. Rule: the claim with the highest config epoch wins each slot,
//! and reports from other clusters are ignored. Invariant: a slot loses its owner or returns to a lower epoch only in a
//! poll that a majority of the known nodes answered, so one stale node cannot restore a replaced master.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use quorate_model::redis::{NodeId, NodeLine, Role, SLOTS};

use super::durability::{ReplicationBarrier, ReplicationBarriers};
use super::node::Node;

/// One node's `CLUSTER NODES` output, with the address that was polled and the node's run ID.
#[derive(Debug, Clone)]
pub(crate) struct NodeReport {
    pub(crate) address: String,
    pub(crate) run_id: String,
    pub(crate) nodes: BTreeMap<NodeId, NodeLine>,
}

/// The number of distinct processes that reported. One may have been polled at two addresses.
pub(crate) fn count_reporters(reported: &[impl Borrow<NodeReport>]) -> usize {
    reported
        .iter()
        .map(|reported| &reported.borrow().run_id)
        .collect::<BTreeSet<_>>()
        .len()
}

/// A snapshot, replaced as a whole.
#[derive(Debug, Clone, Default)]
pub(crate) struct SlotMap {
    /// Sorted slot ranges, each with the index of its owner in `masters`. A table of all slots would cause CPU cache
    /// misses.
    owners: Vec<(Range<u16>, u16)>,
    masters: Vec<Arc<Node>>,
    replicas: Vec<Arc<Node>>,
    torn: BTreeSet<u16>,
    replication_barriers: ReplicationBarriers,
}

impl SlotMap {
    /// The owner of a slot.
    pub(crate) fn owner(&self, slot: u16) -> Option<&Arc<Node>> {
        let at = self.owners.partition_point(|(slots, _)| slots.end <= slot);
        let (_, nth) = self.owners.get(at).filter(|(slots, _)| slots.start <= slot)?;
        self.masters.get(usize::from(*nth))
    }

    /// Whether keys were migrated out of a slot without its owner's knowledge. The owner's replies would be wrong, so
    /// commands wait for the repair.
    pub(crate) fn is_torn(&self, slot: u16) -> bool {
        self.torn.contains(&slot)
    }

    /// The same map with these slots [torn](Self::is_torn).
    pub(crate) fn with_torn(self, torn: BTreeSet<u16>) -> Self {
        Self { torn, ..self }
    }

    /// The replication barrier of the master at `address`; `None` while replicated writes may not be sent to it.
    pub(crate) fn replication_barrier(&self, address: &str) -> Option<&Arc<ReplicationBarrier>> {
        self.replication_barriers.get(address)
    }

    /// The same map with these replication barriers.
    pub(crate) fn with_replication_barriers(self, replication_barriers: ReplicationBarriers) -> Self {
        Self {
            replication_barriers,
            ..self
        }
    }

    /// The nodes that own slots, ordered by their first slot.
    pub(crate) fn masters(&self) -> &[Arc<Node>] {
        &self.masters
    }

    /// All nodes.
    pub(crate) fn all_nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.masters.iter().chain(&self.replicas)
    }

    /// Whether `node` is still a master at the same address, in any config epoch.
    pub(crate) fn has_master(&self, node: &Node) -> bool {
        let mut masters = self.masters.iter();
        masters.any(|master| master.id == node.id && master.address == node.address)
    }

    /// Whether `node` has been a master without interruption: it has the same config epoch and has not restarted.
    pub(crate) fn is_uninterrupted_master(&self, node: &Node) -> bool {
        let mut masters = self.masters.iter();
        // A restart keeps the epoch, but may have lost the last writes.
        let is_restarted =
            |master: &Node| master.run_id != node.run_id && !master.run_id.is_empty() && !node.run_id.is_empty();
        masters.any(|master| master.id == node.id && master.epoch == node.epoch && !is_restarted(master))
    }

    /// Whether the map has this node with the same run ID.
    pub(crate) fn has_process(&self, node: &Node) -> bool {
        let mut all = self.all_nodes();
        all.any(|other| other.id == node.id && other.run_id == node.run_id)
    }

    /// One slot of each master, not torn if possible. A request for that slot reaches the shard even after a failover.
    pub(crate) fn one_slot_per_master(&self) -> Vec<u16> {
        let mut found: Vec<Option<u16>> = vec![None; self.masters.len()];
        for (slots, owner) in &self.owners {
            if let Some(entry) = found.get_mut(usize::from(*owner))
                && entry.is_none_or(|chosen| self.is_torn(chosen))
            {
                *entry = slots.clone().find(|slot| !self.is_torn(*slot)).or(Some(slots.start));
            }
        }
        found.into_iter().flatten().collect()
    }

    /// The nodes that own no slots.
    pub(crate) fn replicas(&self) -> &[Arc<Node>] {
        &self.replicas
    }

    /// The number of slots that have an owner.
    pub(crate) fn covered(&self) -> usize {
        self.owners.iter().map(|(slots, _)| slots.len()).sum()
    }

    /// Builds the next map from new reports. The claim with the higher config epoch wins a slot. A lower epoch than in
    /// this map is accepted only if a majority of nodes reported, because a single node may be stale.
    pub(crate) fn merge(&self, reported: &[NodeReport]) -> Self {
        let reported = &self.of_this_cluster(reported)[..];
        if reported.is_empty() {
            return self.clone();
        }
        let mut best: Vec<Option<Claim<'_>>> = vec![None; usize::from(SLOTS)];
        let mut applied = BTreeMap::new();
        for line in reported.iter().flat_map(|reported| reported.nodes.values()) {
            if line.role != Role::Master || line.address.is_none() {
                continue;
            }
            // Most nodes repeat the same claim.
            if applied.insert((&line.id, line.config_epoch), &line.slots) == Some(&line.slots) {
                continue;
            }
            let claim = Claim {
                epoch: line.config_epoch,
                owner_id: &line.id,
            };
            for range in line.slots.ranges() {
                let entries = best.get_mut(usize::from(*range.start())..=usize::from(*range.end()));
                for entry in entries.into_iter().flatten() {
                    if entry.is_none_or(|known| known.epoch < claim.epoch) {
                        *entry = Some(claim);
                    }
                }
            }
        }
        let known = self.all_nodes().count();
        let has_majority = count_reporters(reported) * 2 > known;
        let mut masters: BTreeMap<&NodeId, Node> = BTreeMap::new();
        for (slot, entry) in best.iter_mut().enumerate().take_while(|_| !has_majority) {
            let before = u16::try_from(slot).ok().and_then(|slot| self.owner(slot));
            if let Some(before) = before.filter(|before| entry.is_none_or(|now| now.epoch < before.epoch)) {
                *entry = Some(Claim {
                    epoch: before.epoch,
                    owner_id: &before.id,
                });
                masters.entry(&before.id).or_insert_with(|| Node::clone(before));
            }
        }
        let runs = ranges(best.iter().map(|claim| claim.map(|claim| claim.owner_id)));
        for claim in runs
            .iter()
            .filter_map(|(slots, _)| best.get(usize::from(slots.start))?.as_ref())
        {
            masters
                .entry(claim.owner_id)
                .or_insert_with(|| self.resolve_node(claim, reported));
        }
        // Order masters by their slots. That order survives a failover, and `SCAN` cursors rely on it.
        let mut order: Vec<&NodeId> = runs.iter().map(|(_, owner)| *owner).collect();
        let mut seen = BTreeSet::new();
        order.retain(|master| seen.insert(*master));
        let entries: BTreeMap<&NodeId, u16> = order.iter().copied().zip(0..).collect();
        let owners = runs
            .iter()
            .filter_map(|(slots, owner)| Some((slots.clone(), *entries.get(owner)?)))
            .collect();
        let replicas = self.replicas_of(reported, &masters);
        Self {
            owners,
            masters: order.iter().filter_map(|id| masters.remove(id)).map(Arc::new).collect(),
            replicas,
            torn: self.torn.clone(),
            replication_barriers: self.replication_barriers.clone(),
        }
    }

    /// The map with an updated run ID, if the report comes from a master whose run ID changed.
    pub(crate) fn after_restart(&self, reported: &NodeReport) -> Option<Self> {
        let is_reporter = |node: &Arc<Node>| {
            node.address == reported.address && reported.nodes.get(&node.id).is_some_and(|line| line.myself)
        };
        let nth = self
            .masters
            .iter()
            .position(|node| is_reporter(node) && node.run_id != reported.run_id)?;
        let mut map = self.clone();
        Arc::make_mut(map.masters.get_mut(nth)?)
            .run_id
            .clone_from(&reported.run_id);
        Some(map)
    }

    /// Drops reports that name no known node. Such a node was reset or belongs to another cluster, so its claims are
    /// invalid here.
    fn of_this_cluster<'a>(&self, reported: &'a [NodeReport]) -> Vec<&'a NodeReport> {
        let known = self.all_nodes().count();
        let largest = reported.iter().max_by_key(|reported| reported.nodes.len());
        let belongs = |one: &&NodeReport| {
            if known > 0 {
                self.all_nodes().any(|node| one.nodes.contains_key(&node.id))
            } else {
                largest.is_some_and(|largest| largest.nodes.keys().any(|id| one.nodes.contains_key(id)))
            }
        };
        let related: Vec<&NodeReport> = reported.iter().filter(belongs).collect();
        // If a majority answers and none of them is related, the cluster was recreated.
        if related.is_empty() && count_reporters(reported) * 2 > known {
            return reported.iter().collect();
        }
        related
    }

    /// Determines a node's address and run ID from its own report, the previous map or other nodes' reports.
    fn resolve_node(&self, claim: &Claim<'_>, reported: &[&NodeReport]) -> Node {
        let announced = reported
            .iter()
            .find_map(|reported| reported.nodes.get(claim.owner_id)?.address.clone());
        // A seed address may be a second path to the node, such as a load balancer. Prefer the address that the node
        // announces.
        let is_announced = |address: &String| announced.as_ref().is_none_or(|entry| entry == address);
        let own = reported
            .iter()
            .filter(|reported| reported.nodes.get(claim.owner_id).is_some_and(|line| line.myself))
            .min_by_key(|reported| !is_announced(&reported.address));
        let before = self.all_nodes().find(|node| node.id == *claim.owner_id);
        // A poll may omit the node, or its reply may be late, so keep the known values.
        let (address, run_id) = match (own, before) {
            (_, Some(before)) if is_announced(&before.address) && own.is_none_or(|own| own.run_id == before.run_id) => {
                (before.address.clone(), before.run_id.clone())
            }
            (Some(own), _) => (own.address.clone(), own.run_id.clone()),
            _ => (announced.unwrap_or_default(), String::new()),
        };
        Node {
            id: claim.owner_id.clone(),
            address,
            epoch: claim.epoch,
            run_id,
        }
    }

    fn replicas_of(&self, reported: &[&NodeReport], masters: &BTreeMap<&NodeId, Node>) -> Vec<Arc<Node>> {
        let mut found: BTreeMap<&NodeId, Arc<Node>> = BTreeMap::new();
        for line in reported.iter().flat_map(|reported| reported.nodes.values()) {
            if !masters.contains_key(&line.id) && line.address.is_some() && !line.handshake {
                // A replica reports its master's epoch, and other nodes learn of a change late, so ignore it.
                let claim = Claim {
                    epoch: 0,
                    owner_id: &line.id,
                };
                found
                    .entry(&line.id)
                    .or_insert_with(|| Arc::new(self.resolve_node(&claim, reported)));
            }
        }
        found.into_values().collect()
    }

    /// Whether both maps route identically.
    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        self.owners == other.owners
            && self.masters == other.masters
            && self.replicas == other.replicas
            && self.torn == other.torn
            && self
                .replication_barriers
                .values()
                .map(Arc::as_ptr)
                .eq(other.replication_barriers.values().map(Arc::as_ptr))
    }
}

/// Joins adjacent slots of one owner into ranges. `owners` yields the owner of each slot, starting at slot 0.
fn ranges<T: PartialEq>(owners: impl Iterator<Item = Option<T>>) -> Vec<(Range<u16>, T)> {
    let mut ranges: Vec<(Range<u16>, T)> = Vec::new();
    for (slot, owner) in (0..SLOTS).zip(owners) {
        match (ranges.last_mut(), owner) {
            (Some((slots, last)), Some(owner)) if slots.end == slot && *last == owner => slots.end += 1,
            (_, Some(owner)) => ranges.push((slot..slot + 1, owner)),
            (_, None) => {}
        }
    }
    ranges
}

#[derive(Debug, Clone, Copy)]
struct Claim<'a> {
    epoch: u64,
    owner_id: &'a NodeId,
}

/// A map with one master for each run ID and equal shares of the slots.
#[cfg(test)]
pub(crate) fn example(runs: &[&str]) -> SlotMap {
    let share = u16::try_from(usize::from(SLOTS) / runs.len()).unwrap();
    let nodes = runs.iter().zip(0_u16..).map(|(_, nth)| {
        let first = nth * share;
        let last = if usize::from(nth) + 1 == runs.len() {
            SLOTS - 1
        } else {
            first + share - 1
        };
        tests::line(&format!("node{nth}"), u64::from(nth) + 1, first..=last)
    });
    let nodes: BTreeMap<NodeId, NodeLine> = nodes.map(|line| (line.id.clone(), line)).collect();
    let reported: Vec<NodeReport> = runs
        .iter()
        .enumerate()
        .map(|(nth, run_id)| tests::report_from(nth, run_id, &nodes))
        .collect();
    SlotMap::default().merge(&reported)
}

/// The same with one replica for each master.
#[cfg(test)]
pub(crate) fn example_with_replicas(runs: &[&str]) -> SlotMap {
    let mut map = example(runs);
    map.replicas = (map.masters.iter())
        .map(|master| {
            Arc::new(Node {
                id: NodeId::new(format!("replica of {}", master.id)),
                ..Node::clone(master)
            })
        })
        .collect();
    map
}

/// A map whose only master is at `address`.
#[cfg(test)]
pub(crate) fn example_at(address: String) -> SlotMap {
    let mut map = example(&["run"]);
    Arc::make_mut(&mut map.masters[0]).address = address;
    map
}

#[cfg(test)]
#[path = "map_test.rs"]
pub(crate) mod tests;
