//! Combines the views (`CLUSTER NODES` and `INFO`) of all reachable nodes into one view of the cluster.
//!
//! Rule: a slot belongs to the master that most views name, and the higher config epoch breaks ties. Nodes outside the
//! majority's connected component are set apart as non-members. Invariant: a node is not declared dead only because
//! this observer cannot reach it; the other nodes must confirm that, unless its address is unknown or used by another
//! node.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use quorate_model::redis::{
    Exclusion, FailureFlag, NodeId, NodeLine, Observation, Observations, Role, SLOTS, Shard, SlotSet, View,
};

use super::named_node::NamedNode;

/// After a machine loses power, the other nodes' connections to it stay open. It counts as dead once none of them has
/// received a pong for this long.
const NO_PONG_MIN_MS: u64 = 3000;
/// The shorter limit that applies once a ping is outstanding, because the silence is then not due to a lack of pings.
const UNANSWERED_MIN_MS: u64 = 1000;
/// A pong that is this much younger than an unanswered ping was sent after it. The ages come from different replies.
const LATER_PONG_MIN_MS: u64 = 1000;
/// Replicas acknowledge every second, and the count is in whole seconds.
const UNACKNOWLEDGED_MAX_S: u64 = 4;

/// The combined view of all reachable nodes.
#[derive(Debug)]
pub(super) struct ClusterView<'a> {
    /// The views of the reachable members.
    pub(super) views: BTreeMap<&'a NodeId, &'a View>,
    /// The addresses at which they answered.
    pub(super) addresses: BTreeMap<&'a NodeId, &'a str>,
    /// Reachable non-members by address: they lost their `nodes.conf` or belong to another cluster.
    pub(super) non_members: BTreeMap<&'a str, &'a View>,
    observations: &'a Observations,
    /// For each node, the lines that describe it, each with the reporting node.
    reports: BTreeMap<&'a NodeId, Vec<(&'a NodeId, &'a NodeLine)>>,
    /// Slot ownership, in slot order.
    owned: Vec<OwnedRange<'a>>,
}

/// A range of slots with the same owner, or with none.
#[derive(Debug)]
struct OwnedRange<'a> {
    range: RangeInclusive<u16>,
    owner: Option<&'a NodeId>,
}

impl<'a> ClusterView<'a> {
    pub(super) fn new(observations: &'a Observations) -> Self {
        let reachable = observations
            .iter()
            .filter_map(|(address, observation)| match observation {
                Observation::Reachable(view) => Some((address.as_str(), view.as_ref())),
                _ => None,
            });
        let (mut views, mut addresses) = (BTreeMap::new(), BTreeMap::new());
        for (address, view) in reachable {
            views.insert(&view.id, view);
            addresses.insert(&view.id, address);
        }
        let mut non_members = BTreeMap::new();
        for id in outsiders(&views) {
            if let (Some(view), Some(node_address)) = (views.remove(id), addresses.remove(id)) {
                non_members.insert(node_address, view);
            }
        }
        let mut reports: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (reporter, view) in &views {
            let is_first_hand = |line: &&NodeLine| !line.handshake && (line.myself || !view.is_partial);
            for line in view.nodes.values().filter(is_first_hand) {
                reports.entry(&line.id).or_default().push((*reporter, line));
            }
        }
        let mut cluster = Self {
            views,
            addresses,
            non_members,
            observations,
            reports,
            owned: Vec::new(),
        };
        cluster.owned = cluster.count_owners();
        cluster
    }

    /// The views that include a complete `CLUSTER NODES`.
    fn complete_views(&self) -> impl Iterator<Item = &'a View> + '_ {
        self.views.values().copied().filter(|view| !view.is_partial)
    }

    /// Every node that appears in any view.
    pub(super) fn known_nodes(&self) -> impl Iterator<Item = &'a NodeId> + '_ {
        self.reports.keys().copied()
    }

    /// The lines that other reachable nodes report for `node`, each with the reporting node.
    pub(super) fn peer_reports(&self, node: &NodeId) -> impl Iterator<Item = (&'a NodeId, &'a NodeLine)> + '_ {
        let reports = self.reports.get(node).into_iter().flatten().copied();
        reports.filter(|(_, line)| !line.myself)
    }

    /// The owner of a slot, according to most views.
    pub(super) fn owner(&self, slot: u16) -> Option<&'a NodeId> {
        let at = self.owned.partition_point(|owned| *owned.range.end() < slot);
        self.owned.get(at)?.owner
    }

    /// The slots of a node according to most views, or the unassigned slots for `None`.
    pub(super) fn slots_of(&self, node: Option<&NodeId>) -> SlotSet {
        let mut slots = SlotSet::default();
        let owned = self.owned.iter().filter(|owned| owned.owner == node);
        owned.for_each(|owned| slots.insert(owned.range.clone()));
        slots
    }

    /// The address at which a node answered, or else the one that most views list for it.
    pub(super) fn address(&self, node: &NodeId) -> Option<&'a str> {
        if let Some(node_address) = self.addresses.get(node) {
            return Some(node_address);
        }
        let reported_addresses = self.peer_reports(node).filter_map(|(_, line)| line.address.as_deref());
        most_frequent(reported_addresses)
    }

    /// A node with its address, for a finding or refusal.
    pub(super) fn named(&self, node: &NodeId) -> NamedNode {
        NamedNode {
            id: node.clone(),
            address: self.address(node).map(str::to_owned),
        }
    }

    /// Whether two nodes are on one machine, judging by their addresses and announced host names.
    pub(super) fn share_a_machine(&self, one: &NodeId, other: &NodeId) -> bool {
        let same = |of: &dyn Fn(&NodeId) -> Option<&'a str>| of(one).is_some() && of(one) == of(other);
        let ip = |id: &NodeId| self.address(id)?.rsplit_once(':').map(|(host, _)| host);
        same(&ip) || same(&|id| self.host(id))
    }

    fn host(&self, node: &NodeId) -> Option<&'a str> {
        let own = self.views.get(node).and_then(|view| view.own_line());
        own.or_else(|| self.peer_reports(node).map(|(_, line)| line).next())?
            .host
            .as_deref()
    }

    /// The observation at a node's address, which shows why the node did not answer.
    pub(super) fn observation(&self, node: &NodeId) -> Option<&'a Observation> {
        self.observations.get(self.address(node)?)
    }

    /// Whether the predicate holds for the line of `node` in a majority of the other complete views.
    pub(super) fn majority_reports(&self, node: &NodeId, predicate: impl Fn(&NodeLine) -> bool) -> bool {
        let peer_reports = self.complete_views().filter(|view| view.id != *node).count();
        let agree = self.peer_reports(node).filter(|(_, line)| predicate(line)).count();
        peer_reports > 0 && agree * 2 > peer_reports
    }

    /// Whether a node is dead, rather than only unreachable from this observer.
    pub(super) fn is_dead(&self, node: &NodeId) -> bool {
        if self.views.contains_key(node) {
            return false;
        }
        match self.observation(node) {
            // It replied, so it is alive: it is running a script, loading data or rejecting this client.
            Some(Observation::Busy { .. } | Observation::Denied { .. }) => false,
            // It is frozen or running one long command, whose writes a takeover would lose. Wait until Redis flags it
            // after the node timeout.
            Some(Observation::Unresponsive) => self.majority_reports(node, |line| line.failing != FailureFlag::No),
            // It has no address (`noaddr`), or another node answers there.
            None | Some(Observation::Reachable(_)) => true,
            Some(Observation::ConnectionRefused) => {
                self.majority_reports(node, |line| !line.connected || line.failing != FailureFlag::No)
            }
            // Either its machine is down, or only this observer's route to it.
            Some(Observation::Unreachable { .. }) => {
                self.majority_reports(node, |line| !line.connected || line.failing != FailureFlag::No)
                    || self.has_no_pong_for(node, NO_PONG_MIN_MS)
                    || (self.has_no_pong_for(node, UNANSWERED_MIN_MS) && self.has_unanswered_ping(node))
            }
        }
    }

    /// Whether no other node has received a pong from it for `ms`. Together, the nodes ping each node about once a
    /// second.
    pub(super) fn has_no_pong_for(&self, node: &NodeId, ms: u64) -> bool {
        let ages = self.peer_reports(node).filter_map(|(reporter, line)| {
            let now = self.views.get(reporter)?.at_unix_ms;
            Some(now.saturating_sub(line.pong_unix_ms))
        });
        ages.min().is_some_and(|age| age > ms)
    }

    /// Whether a replica has stopped acknowledging. Both sides report such a link as up until `repl-timeout`, which is
    /// a minute.
    pub(super) fn is_stalled(&self, replica: &View) -> bool {
        self.unacknowledged_s(replica) > UNACKNOWLEDGED_MAX_S
    }

    /// The seconds since the master's last acknowledgement from this replica; 0 if the master does not report it.
    pub(super) fn unacknowledged_s(&self, replica: &View) -> u64 {
        let master = replica.master().and_then(|master| self.views.get(master));
        let seconds = master.and_then(|master| {
            master
                .replication
                .unacknowledged_s
                .get(*self.addresses.get(&replica.id)?)
        });
        seconds.copied().unwrap_or(0)
    }

    /// A ping does not count if the node has answered another since: only the link to that sender is broken.
    fn has_unanswered_ping(&self, node: &NodeId) -> bool {
        let mut pings = self.peer_reports(node).filter(|(_, line)| line.pinged_unix_ms > 0);
        pings.any(|(reporter, line)| {
            let now = self.views.get(reporter).map_or(0, |view| view.at_unix_ms);
            let age = now.saturating_sub(line.pinged_unix_ms);
            age > UNANSWERED_MIN_MS && self.has_no_pong_for(node, age.saturating_sub(LATER_PONG_MIN_MS))
        })
    }

    /// The masters that own slots according to most views, each with the nodes that report themselves as its replicas.
    pub(super) fn shards(&self) -> Vec<Shard> {
        let mut slots: BTreeMap<&NodeId, SlotSet> = BTreeMap::new();
        for owned in &self.owned {
            if let Some(owner) = owned.owner {
                slots.entry(owner).or_default().insert(owned.range.clone());
            }
        }
        let mut followers: BTreeMap<&NodeId, Vec<&View>> = BTreeMap::new();
        for view in self.views.values() {
            if let Some(master) = view.master() {
                followers.entry(master).or_default().push(view);
            }
        }
        let of = |master: &NodeId| followers.get(master).into_iter().flatten();
        let replicas = |master| {
            let node_address = |view: &&View| (view.id.clone(), self.addresses[&view.id].to_owned());
            of(master).map(node_address).collect()
        };
        let successor = |master| {
            let eligible = of(master).filter(|view| view.replication.is_in_sync() && !self.is_stalled(view));
            let eligible = eligible.filter(|view| view.replication.excluded != Some(Exclusion::Maintenance));
            let best = eligible.max_by_key(|view| (view.replication.offset, std::cmp::Reverse(&view.id)));
            best.map(|view| view.id.clone())
        };
        slots
            .into_iter()
            .map(|(master, slots)| Shard {
                master: master.clone(),
                address: self.address(master).map(str::to_owned),
                reachable: self.views.contains_key(master),
                serves: self.views.get(master).is_some_and(|view| view.cluster_ok),
                slots,
                replicas: replicas(master),
                successor: successor(master),
            })
            .collect()
    }

    /// Finds the owner of each slot: the master that most views name, or in a tie the one with the higher config epoch.
    fn count_owners(&self) -> Vec<OwnedRange<'a>> {
        let masters = || {
            let lines = self.complete_views().flat_map(|view| view.nodes.values());
            lines.filter(|line| line.role == Role::Master)
        };
        // No view changes between two adjacent bounds, so those slots are counted together.
        let ranges = masters().flat_map(|line| line.slots.ranges());
        let mut bounds: Vec<u16> = ranges.flat_map(|range| [*range.start(), range.end() + 1]).collect();
        bounds.extend([0, SLOTS]);
        bounds.sort_unstable();
        bounds.dedup();
        let mut votes: Vec<BTreeMap<&NodeId, (usize, u64)>> = vec![BTreeMap::new(); bounds.len()];
        for line in masters() {
            for range in line.slots.ranges() {
                let from = bounds.partition_point(|bound| bound < range.start());
                let to = bounds.partition_point(|bound| bound <= range.end());
                for votes in votes.get_mut(from..to).into_iter().flatten() {
                    let vote = votes.entry(&line.id).or_default();
                    *vote = (vote.0 + 1, vote.1.max(line.config_epoch));
                }
            }
        }
        let ranges = bounds.iter().zip(bounds.iter().skip(1));
        let owned = ranges.zip(votes).map(|((first, next), votes)| OwnedRange {
            range: *first..=next - 1,
            owner: votes.into_iter().max_by_key(|(_, vote)| *vote).map(|(owner, _)| owner),
        });
        owned.collect()
    }

    /// The addresses of two nodes that belong to different clusters, if there are any.
    pub(super) fn separate_clusters(&self) -> Option<(&'a str, &'a str)> {
        let [one, other, ..] = &components(&self.views)[..] else {
            return None;
        };
        let node_address = |component: &BTreeSet<&NodeId>| self.addresses.get(component.first()?).copied();
        Some((node_address(one)?, node_address(other)?))
    }

    /// Node IDs that are reported at two addresses, each with one of those addresses.
    pub(super) fn duplicate_ids(&self) -> impl Iterator<Item = (&'a NodeId, &'a str)> + '_ {
        self.observations
            .iter()
            .filter_map(|(address, observation)| match observation {
                Observation::Reachable(view) => {
                    let node_address = self.addresses.get(&view.id)?;
                    (*node_address != address.as_str()).then_some((&view.id, address.as_str()))
                }
                _ => None,
            })
    }

    /// Reachable nodes of the same cluster that this node does not know, or lists at a wrong address.
    ///
    /// Two nodes count as the same cluster only if one still knows the other. Two clusters that met would merge, and
    /// half of the data would be deleted.
    pub(super) fn disconnected_from(&self, reporter: &NodeId) -> BTreeSet<&'a NodeId> {
        let Some(view) = self.views.get(reporter).filter(|view| !view.is_partial) else {
            return BTreeSet::new();
        };
        let reaches = |id: &NodeId| {
            let line = view.nodes.get(id);
            line.is_some_and(|line| line.connected || line.address.as_deref() == self.addresses.get(id).copied())
        };
        let related = |(id, other): (&NodeId, &View)| view.nodes.contains_key(id) || other.nodes.contains_key(reporter);
        let peer_reports = self.views.iter().filter(|(id, _)| **id != reporter);
        let peer_reports = peer_reports.filter(|(id, other)| related((id, other)) && !reaches(id));
        peer_reports.map(|(id, _)| *id).collect()
    }
}

/// The connected components of the graph of which nodes know each other, largest first.
fn components<'a>(views: &BTreeMap<&'a NodeId, &'a View>) -> Vec<BTreeSet<&'a NodeId>> {
    // A removed node knows no other node and owns no slots, so it is not a cluster.
    let belongs = |view: &View| view.nodes.len() > 1 || view.own_line().is_some_and(|own| !own.slots.is_empty());
    let mut rest: BTreeSet<&NodeId> = views
        .iter()
        .filter(|(_, view)| belongs(view))
        .map(|(id, _)| *id)
        .collect();
    let knows = |one: &NodeId, other: &NodeId| views.get(one).is_some_and(|view| view.nodes.contains_key(other));
    let mut components = Vec::new();
    while let Some(first) = rest.pop_first() {
        let mut component = BTreeSet::from([first]);
        let mut reached = vec![first];
        while let Some(next) = reached.pop() {
            let related = rest.extract_if(.., |id| knows(next, id) || knows(id, next));
            let related: Vec<&NodeId> = related.collect();
            component.extend(&related);
            reached.extend(related);
        }
        components.push(component);
    }
    components.sort_by_key(|component| std::cmp::Reverse(component.len()));
    components
}

/// The nodes outside the component that holds a majority. Empty if no component does, because the cluster is then
/// ambiguous.
fn outsiders<'a>(views: &BTreeMap<&'a NodeId, &'a View>) -> Vec<&'a NodeId> {
    let groups = components(views);
    let all: usize = groups.iter().map(BTreeSet::len).sum();
    match groups.split_first() {
        Some((largest, peer_reports)) if largest.len() * 2 > all => peer_reports.iter().flatten().copied().collect(),
        _ => Vec::new(),
    }
}

/// The most frequent value.
fn most_frequent<'a>(values: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for value in values {
        *counts.entry(value).or_default() += 1;
    }
    counts
        .into_iter()
        .max_by_key(|(_, count)| *count)
        .map(|(value, _)| value)
}
