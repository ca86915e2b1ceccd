//! Finds the nodes that serve clients badly, and the lossless step that would help each.
//!
//! Inputs: the servers that each router reaches, the agents' disk probes, and the link faults between hosts. Rule: a
//! master is impaired if routers miss it, its disk is stalled or failing, its host loses packets, or a broken link
//! separates it from a replica. Invariant: the target of a step has none of these faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::agent::{HostProbe, LinkProbe};
use quorate_model::redis::{HealthReport, NodeId, Observation, Shard, Step};

use super::cluster_view::ClusterView;
use super::problem::Impairment;
use crate::links::LinkFault;

/// A disk counts as fast if the probe's write takes less than this.
const FAST_WRITE: Duration = Duration::from_millis(250);

/// What routers and agents currently report.
#[derive(Debug, Clone, Default)]
pub struct Symptoms {
    /// One for each router of the cluster, including those without a fault.
    pub routers: Vec<RouterReach>,
    /// The probe of each node's disk.
    pub probes: BTreeMap<NodeId, HostProbe>,
    /// The host of each node, if its agent has named it.
    pub hosts: BTreeMap<NodeId, String>,
    /// The confirmed network faults.
    pub links: Vec<LinkFault>,
}

/// One router's connectivity, by `host:port`.
#[derive(Debug, Clone, Default)]
pub struct RouterReach {
    /// The servers that have not answered it for several seconds.
    pub unreachable: BTreeSet<String>,
    /// The servers that have just answered it.
    pub reachable: BTreeSet<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    Routers,
    Disk,
    Link,
}

impl Symptoms {
    /// Whether nothing is wrong, which needs no look at the cluster.
    pub(super) fn is_empty(&self) -> bool {
        self.links.is_empty()
            && self.routers.iter().all(|it| it.unreachable.is_empty())
            && self.probes.values().all(|it| disk_impairment(it).is_none())
    }

    /// The masters that routers miss although they answer here, those with a bad link, and the nodes with a bad disk.
    pub(super) fn impaired(
        &self,
        cluster: &ClusterView<'_>,
        report: &HealthReport,
    ) -> Vec<(NodeId, Cause, Impairment)> {
        let unrouted = report.shards.iter().filter(|it| it.reachable).filter_map(|shard| {
            let impairment = Impairment::Unrouted {
                slots: shard.slots.clone(),
                missing: Some(self.missing(shard.address.as_ref()?).count()).filter(|count| *count > 0)?,
                routers: self.routers.len(),
            };
            Some((shard.master.clone(), Cause::Routers, impairment))
        });
        let disks = cluster.known_nodes().filter_map(|node| {
            let impairment = disk_impairment(self.probes.get(node)?)?;
            Some((node.clone(), Cause::Disk, impairment))
        });
        let links = report.shards.iter().filter_map(|shard| {
            let impairment = self.link_impairment(cluster, &shard.master)?;
            Some((shard.master.clone(), Cause::Link, impairment))
        });
        unrouted.chain(disks).chain(links).collect()
    }

    /// The step that relieves a master of `impairment`. Offsets are not compared: a handover waits for the replica, and
    /// all supervisors must name the same one.
    pub(super) fn relief(
        &self,
        cluster: &ClusterView<'_>,
        report: &HealthReport,
        master: &NodeId,
        impairment: &Impairment,
    ) -> Option<Step> {
        let shard = report.shards.iter().find(|it| it.master == *master);
        let shard = shard.filter(|it| it.reachable || may_answer_replica(cluster, master))?;
        let is_better = |(node, address): &&(NodeId, String)| {
            self.is_fit(cluster, node, master)
                && match impairment {
                    Impairment::Unrouted { .. } => {
                        let missing = shard.address.iter().flat_map(|master| self.missing(master));
                        missing.filter(|it| it.reachable.contains(address)).count() * 2 > self.routers.len()
                    }
                    Impairment::DiskStalled { .. } | Impairment::DiskRefuses { .. } => {
                        let is_fast = |it: &HostProbe| it.fault.is_none() && it.write_latency() < FAST_WRITE;
                        self.probes.get(node).is_some_and(is_fast)
                    }
                    Impairment::PacketLoss | Impairment::BrokenLink { .. } => true,
                }
        };
        if let Some(node) = shard.replicas.iter().filter(is_better).map(|(node, _)| node).min() {
            let (node, from) = (node.clone(), master.clone());
            return Some(Step::HandOver { node, from });
        }
        let needs_spare = matches!(impairment, Impairment::BrokenLink { .. })
            && listed_replicas(cluster, master).all(|replica| self.are_separated(cluster, master, replica));
        let donors = report.shards.iter().filter(|it| needs_spare && it.reachable);
        let node = donors.filter_map(|donor| self.spare(cluster, donor, master)).min()?;
        let (node, master) = (node.clone(), master.clone());
        Some(Step::Replicate { node, master })
    }

    /// The name of a node's host, for findings and for the limit on moves.
    pub(super) fn host(&self, cluster: &ClusterView<'_>, node: &NodeId) -> String {
        let named = self.hosts.get(node).map(String::as_str);
        let host = named.or_else(|| link_host(cluster, node));
        host.unwrap_or_else(|| node.as_str()).to_owned()
    }

    fn missing<'a>(&'a self, address: &'a str) -> impl Iterator<Item = &'a RouterReach> {
        self.routers.iter().filter(move |it| it.unreachable.contains(address))
    }

    fn link_impairment(&self, cluster: &ClusterView<'_>, master: &NodeId) -> Option<Impairment> {
        if self.loses_packets(cluster, master) {
            return Some(Impairment::PacketLoss);
        }
        let replica = listed_replicas(cluster, master).find(|it| self.are_separated(cluster, master, it))?;
        let replica = cluster.named(replica);
        Some(Impairment::BrokenLink { replica })
    }

    fn loses_packets(&self, cluster: &ClusterView<'_>, node: &NodeId) -> bool {
        let is_its_host =
            |it: &LinkFault| matches!(it, LinkFault::Host(host) if link_host(cluster, node) == Some(host));
        self.links.iter().any(is_its_host)
    }

    /// Whether the one link between the hosts of two nodes is broken.
    fn are_separated(&self, cluster: &ClusterView<'_>, one: &NodeId, other: &NodeId) -> bool {
        let mut pairs = self.links.iter().filter(|it| matches!(it, LinkFault::Pair(..)));
        let hosts = link_host(cluster, one).zip(link_host(cluster, other));
        hosts.is_some_and(|(one, other)| pairs.any(|it| it.separates(one, other)))
    }

    /// Whether a replica is in sync, has no fault of its own, and reaches every node of the shard of `master`.
    fn is_fit(&self, cluster: &ClusterView<'_>, node: &NodeId, master: &NodeId) -> bool {
        let is_ready = cluster.views.get(node).is_some_and(|view| {
            let replication = &view.replication;
            let can_write = view.write_refusal.is_none() && !view.aof_write_failed;
            replication.is_in_sync() && replication.excluded.is_none() && can_write && !cluster.is_stalled(view)
        });
        let missing = cluster.address(node).map_or(0, |it| self.missing(it).count());
        let mut shard = listed_replicas(cluster, master).chain([master]);
        is_ready
            && missing * 2 <= self.routers.len()
            && self.probes.get(node).and_then(disk_impairment).is_none()
            && !self.loses_packets(cluster, node)
            && !shard.any(|other| self.are_separated(cluster, node, other))
    }

    /// A replica of `donor` that suits `master`, if the donor keeps a fit one on another machine than its own.
    fn spare<'a>(&self, cluster: &ClusterView<'_>, donor: &'a Shard, master: &NodeId) -> Option<&'a NodeId> {
        let suits = |node: &NodeId, master: &NodeId| {
            self.is_fit(cluster, node, master) && !cluster.share_a_machine(node, master)
        };
        let replicas = || donor.replicas.iter().map(|(node, _)| node);
        let is_surplus = |node: &&NodeId| replicas().any(|other| other != *node && suits(other, &donor.master));
        let reaches_donor = |node: &&NodeId| !self.are_separated(cluster, node, &donor.master);
        replicas()
            .filter(is_surplus)
            .filter(reaches_donor)
            .filter(|node| suits(node, master))
            .min()
    }
}

/// The replicas of `master` that may be running, including those that this observer cannot reach.
fn listed_replicas<'a>(cluster: &'a ClusterView<'_>, master: &'a NodeId) -> impl Iterator<Item = &'a NodeId> {
    let nodes = cluster.known_nodes().map(|node| -> &'a NodeId { node });
    nodes.filter(move |node| match cluster.views.get(*node) {
        Some(view) => view.master() == Some(master),
        None => {
            cluster.observation(node) != Some(&Observation::ConnectionRefused)
                && cluster.majority_reports(node, |line| line.master() == Some(master))
        }
    })
}

/// Whether a master that missed this poll is worth a handover through its replica. Redis's own manual failover does not
/// pass on the flags of a slot migration, so none may be open.
fn may_answer_replica(cluster: &ClusterView<'_>, master: &NodeId) -> bool {
    let mut lines = cluster.views.values().filter_map(|view| view.own_line());
    matches!(
        cluster.observation(master),
        Some(Observation::Unresponsive | Observation::Unreachable { .. })
    ) && !cluster.is_dead(master)
        && lines.all(|line| line.importing.is_empty() && line.migrating.is_empty())
}

/// A node's host as the link probes name it.
fn link_host<'a>(cluster: &ClusterView<'a>, node: &NodeId) -> Option<&'a str> {
    Some(LinkProbe::host_of(cluster.address(node)?))
}

fn disk_impairment(probe: &HostProbe) -> Option<Impairment> {
    let directory = || probe.directory.clone();
    if probe.refuses_writes() {
        return Some(Impairment::DiskRefuses { directory: directory() });
    }
    probe
        .is_stalled()
        .then(|| Impairment::DiskStalled { directory: directory() })
}
