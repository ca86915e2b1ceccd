//! Moves a shard off a master that answers the supervisors but serves clients badly.
//!
//! Inputs: the servers that each router reaches, and the agents' disk probes. Rule: a master hands over if most routers
//! miss it but reach a replica, or if its disk is stalled or failing while a replica's is fast. In all other cases the
//! fault is only reported. Invariants: the only step is the lossless `HandOver`, and a host is evacuated at most once
//! in `MOVE_INTERVAL`. Every supervisor keeps this state, so the limit outlasts a change of leader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::agent::HostProbe;
use quorate_model::cluster::Record;
use quorate_model::redis::{HealthReport, NodeId, Observations, Redis, Shard, Step};

use super::cluster_view::ClusterView;
use super::diagnosis::{Awaited, Diagnosis, Remedy, Response};
use super::problem::{Impairment, Problem};

/// A fault is reported after this time. Routers notice a returned master a little later than the supervisors do.
const REPORT_AFTER: Duration = Duration::from_secs(3);
/// The same replica must have been the better choice for this long.
const MOVE_AFTER: Duration = Duration::from_secs(10);
/// The time in which all masters of one host may hand over. It also ends retries, each of which pauses writes.
const MOVE_DURATION: Duration = Duration::from_secs(30);
/// For this long after an evacuation began, the host is neither evacuated again nor given a master.
const MOVE_INTERVAL: Duration = Duration::from_mins(5);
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
}

/// One router's connectivity, by `host:port`.
#[derive(Debug, Clone, Default)]
pub struct RouterReach {
    /// The servers that have not answered it for several seconds.
    pub unreachable: BTreeSet<String>,
    /// The servers that have just answered it.
    pub reachable: BTreeSet<String>,
}

/// The ongoing faults and recent evacuations, as one supervisor has seen them.
#[derive(Debug, Clone, Default)]
pub struct Evacuations {
    faults: BTreeMap<(NodeId, Cause), Fault>,
    /// By host.
    moves: BTreeMap<String, Move>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Routers,
    Disk,
}

#[derive(Debug, Clone)]
struct Fault {
    since: Moment,
    /// The replica that would serve better, and since when.
    alternative: Option<(NodeId, Moment)>,
}

#[derive(Debug, Clone)]
struct Move {
    began: Moment,
    masters: BTreeSet<NodeId>,
}

impl Evacuations {
    /// Adds the findings that follow from `symptoms` to the health report of a poll.
    pub fn examine(
        &mut self,
        record: &Record<Redis>,
        report: &mut HealthReport,
        observations: &Observations,
        symptoms: &Symptoms,
        now: Moment,
    ) {
        self.moves.retain(|_, it| now.since(it.began) < MOVE_INTERVAL);
        let mut before = std::mem::take(&mut self.faults);
        let impaired = symptoms.impaired(report);
        if impaired.is_empty() {
            return;
        }
        let cluster = ClusterView::new(observations);
        let may_act = record.spec.automatic && record.paused.is_none();
        for (node, cause, impairment) in impaired {
            let shard = report.shards.iter().find(|it| it.master == node && it.reachable);
            let alternative = shard.and_then(|shard| symptoms.alternative(&cluster, shard, cause));
            let fault = Fault::continued(before.remove(&(node.clone(), cause)), alternative, now);
            if now.since(fault.since) >= REPORT_AFTER {
                let host = symptoms.host(&cluster, &node);
                let response = match &fault.alternative {
                    None if cause == Cause::Routers => Response::Operator(Remedy::CheckRouterNetwork),
                    None => Response::Operator(Remedy::CheckDisk),
                    Some((_, since)) if now.since(*since) < MOVE_AFTER || is_handing_over(report, &node) => {
                        Response::Wait(Awaited::Handover)
                    }
                    Some((to, _)) if !self.permits(&host, to, &symptoms.host(&cluster, to), now) => {
                        Response::Wait(Awaited::MoveInterval(MOVE_INTERVAL))
                    }
                    Some((to, _)) => {
                        if may_act {
                            self.record_move(&node, &host, now);
                        }
                        let (node, from) = (to.clone(), node.clone());
                        Response::Steps(vec![Step::HandOver { node, from }])
                    }
                };
                let problem = Problem::Impaired {
                    node: cluster.named(&node),
                    host,
                    impairment,
                };
                report.findings.push(Diagnosis::new(problem, response).into());
            }
            self.faults.insert((node, cause), fault);
        }
        report.findings.sort_by_key(|it| std::cmp::Reverse(it.severity));
    }

    /// Whether the limit on moves allows a handover from `host` to the node `to` on `to_host`.
    fn permits(&self, host: &str, to: &NodeId, to_host: &str, now: Moment) -> bool {
        let may_leave = self
            .moves
            .get(host)
            .is_none_or(|it| now.since(it.began) < MOVE_DURATION);
        let is_way_back = |it: &Move| to_host != host || it.masters.contains(to);
        may_leave && !self.moves.get(to_host).is_some_and(is_way_back)
    }

    fn record_move(&mut self, master: &NodeId, host: &str, now: Moment) {
        let begun = self.moves.entry(host.to_owned()).or_insert_with(|| Move {
            began: now,
            masters: BTreeSet::new(),
        });
        begun.masters.insert(master.clone());
    }
}

impl Fault {
    fn continued(before: Option<Self>, alternative: Option<&NodeId>, now: Moment) -> Self {
        let (since, known) = before.map_or((now, None), |it| (it.since, it.alternative));
        let known = known.filter(|(node, _)| Some(node) == alternative);
        Self {
            since,
            alternative: known.or_else(|| Some((alternative?.clone(), now))),
        }
    }
}

impl Symptoms {
    /// The masters that routers miss although they answer here, and the nodes with a bad disk. None if the poll is too
    /// incomplete for repairs.
    fn impaired(&self, report: &HealthReport) -> Vec<(NodeId, Cause, Impairment)> {
        let Some(members) = &report.members else {
            return Vec::new();
        };
        let unrouted = report.shards.iter().filter(|it| it.reachable).filter_map(|shard| {
            let impairment = Impairment::Unrouted {
                slots: shard.slots.clone(),
                missing: Some(self.missing(shard.address.as_ref()?).count()).filter(|count| *count > 0)?,
                routers: self.routers.len(),
            };
            Some((shard.master.clone(), Cause::Routers, impairment))
        });
        let probes = self.probes.iter().filter(|(node, _)| members.contains_key(*node));
        let disks = probes.filter_map(|(node, probe)| Some((node.clone(), Cause::Disk, disk_impairment(probe)?)));
        unrouted.chain(disks).collect()
    }

    fn missing<'a>(&'a self, address: &'a str) -> impl Iterator<Item = &'a RouterReach> {
        self.routers.iter().filter(move |it| it.unreachable.contains(address))
    }

    /// A replica that is in sync, lacks the master's fault and has none of its own. Offsets are not compared: a handover
    /// waits for the replica, and all supervisors must name the same one.
    fn alternative<'a>(&self, cluster: &ClusterView<'_>, shard: &'a Shard, cause: Cause) -> Option<&'a NodeId> {
        let is_better = |(node, address): &&(NodeId, String)| {
            let is_ready = cluster.views.get(node).is_some_and(|view| {
                let replication = &view.replication;
                let can_write = view.write_refusal.is_none() && !view.aof_write_failed;
                replication.is_in_sync() && replication.excluded.is_none() && can_write && !cluster.is_stalled(view)
            });
            let probe = self.probes.get(node);
            is_ready
                && match cause {
                    Cause::Routers => {
                        let missing = shard.address.iter().flat_map(|master| self.missing(master));
                        let helped = missing.filter(|it| it.reachable.contains(address)).count();
                        helped * 2 > self.routers.len() && probe.and_then(disk_impairment).is_none()
                    }
                    Cause::Disk => {
                        let is_fast = |it: &HostProbe| it.fault.is_none() && it.write_latency() < FAST_WRITE;
                        probe.is_some_and(is_fast) && self.missing(address).count() * 2 <= self.routers.len()
                    }
                }
        };
        shard.replicas.iter().filter(is_better).map(|(node, _)| node).min()
    }

    fn host(&self, cluster: &ClusterView<'_>, node: &NodeId) -> String {
        let named = self.hosts.get(node).map(String::as_str);
        let host = named.or_else(|| Some(cluster.address(node)?.rsplit_once(':')?.0));
        host.unwrap_or_else(|| node.as_str()).to_owned()
    }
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

/// Whether another finding already moves the master's slots.
fn is_handing_over(report: &HealthReport, master: &NodeId) -> bool {
    report
        .steps()
        .any(|step| matches!(step, Step::HandOver { from, .. } if from == master))
}
