//! Finds stalled and failing disks.
//!
//! Inputs: the agents' host probes and the listed volume servers. Rule: a disk is an outlier once it has been much worse
//! than those of at least half of all servers for two seconds. A fault that most disks share is only reported.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::agent::{HostProbe, ProbeFault};
use quorate_model::seaweedfs::{AgentReport, StorageFinding, Topology};

use super::problems::{DiskProblem, ProbedDisk, ServerProblem, finding_without_steps};

/// An older report says nothing about the server.
pub(super) const FRESH_FOR: Duration = Duration::from_secs(3);
/// A problem counts once reports have shown it for this long. A disk that stalls for all servers shows in all reports by then.
const CONFIRMED_AFTER: Duration = Duration::from_secs(2);
/// A stalled disk is much worse than one that is this many times faster.
const FASTER_BY: u32 = 10;

/// One supervisor's view of the servers' disks. All maps are by server address.
#[derive(Debug, Clone, Default)]
pub(super) struct DiskDetector {
    suspects: BTreeMap<String, Suspect>,
    /// The last problem of each disk whose server is fenced for it.
    fenced: BTreeMap<String, ProbedDisk>,
}

/// A server whose latest report shows a problem.
#[derive(Debug, Clone)]
struct Suspect {
    disk: ProbedDisk,
    /// When the first and the latest of the consecutive reports with a problem arrived.
    first: Moment,
    latest: Moment,
    /// Since which report the disk has been much worse than its peers.
    outlier_since: Option<Moment>,
}

impl DiskDetector {
    /// Records the agents' latest reports, each with the time of its arrival.
    pub(super) fn observe(&mut self, topology: &Topology, reports: &[(&AgentReport, Moment)], now: Moment) {
        let probes: BTreeMap<&String, _> = reports
            .iter()
            .copied()
            .filter(|(report, at)| now.since(*at) < FRESH_FOR && !report.address.is_empty())
            .filter_map(|(report, at)| Some((&report.address, (report, report.host_probe.as_ref()?, at))))
            .collect();
        let peers = topology.servers.keys().filter(|it| !self.fenced.contains_key(*it));
        let peers: Vec<&HostProbe> = peers.filter_map(|it| Some(probes.get(it)?.1)).collect();
        let suspect = |(address, (report, probe, at)): (&&String, &(&AgentReport, &HostProbe, Moment))| {
            let disk = ProbedDisk {
                problem: problem(probe)?,
                host: report.host.clone(),
                directory: probe.directory.clone(),
            };
            let better = peers.iter().filter(|peer| is_much_worse(probe, peer)).count();
            let is_outlier = topology.servers.contains_key(*address) && better * 2 >= topology.servers.len();
            let before = self.suspects.get(*address);
            let suspect = Suspect {
                disk,
                first: before.map_or(*at, |it| it.first),
                latest: *at,
                outlier_since: is_outlier.then(|| before.and_then(|it| it.outlier_since).unwrap_or(*at)),
            };
            Some(((*address).clone(), suspect))
        };
        self.suspects = probes.iter().filter_map(suspect).collect();
    }

    /// Whether the server's latest report shows a problem.
    pub(super) fn is_suspect(&self, server: &str) -> bool {
        self.suspects.contains_key(server)
    }

    /// The servers whose disks are confirmed outliers.
    pub(super) fn outliers(&self) -> Vec<String> {
        let is_confirmed = |it: &Suspect| {
            it.outlier_since
                .is_some_and(|since| it.latest.since(since) >= CONFIRMED_AFTER)
        };
        let confirmed = self.suspects.iter().filter(|(_, it)| is_confirmed(it));
        confirmed.map(|(address, _)| address.clone()).collect()
    }

    /// Sets the servers that are fenced for their disks. They are reported meanwhile, and do not count as peers.
    pub(super) fn set_fenced(&mut self, servers: &BTreeSet<&String>) {
        self.fenced.retain(|server, _| servers.contains(server));
        for (server, suspect) in &self.suspects {
            if servers.contains(server) && suspect.disk.problem != DiskProblem::NoDescriptors {
                self.fenced.insert(server.clone(), suspect.disk.clone());
            }
        }
    }

    /// A finding for each kind of confirmed problem, whether or not its servers are fenced.
    pub(super) fn findings(&self) -> Vec<StorageFinding> {
        let confirmed = self
            .suspects
            .iter()
            .filter(|(_, it)| it.latest.since(it.first) >= CONFIRMED_AFTER)
            .map(|(address, it)| (address, &it.disk));
        let mut by_problem: BTreeMap<DiskProblem, BTreeMap<&String, &ProbedDisk>> = BTreeMap::new();
        for (address, disk) in confirmed.chain(&self.fenced) {
            by_problem.entry(disk.problem).or_default().insert(address, disk);
        }
        let finding = |(problem, disks)| finding_without_steps(ServerProblem::BadDisks { problem, disks });
        by_problem.into_iter().map(finding).collect()
    }
}

/// A full disk is left to [`out_of_space`](super::out_of_space).
fn problem(probe: &HostProbe) -> Option<DiskProblem> {
    if probe.refuses_writes() {
        Some(DiskProblem::RefusesWrites)
    } else if probe.is_stalled() {
        Some(DiskProblem::Stalled)
    } else {
        (probe.fault == Some(ProbeFault::NoDescriptors)).then_some(DiskProblem::NoDescriptors)
    }
}

fn is_much_worse(probe: &HostProbe, peer: &HostProbe) -> bool {
    let is_much_slower = probe.is_stalled() && probe.write_latency() >= peer.write_latency().saturating_mul(FASTER_BY);
    peer.fault.is_none() && !peer.is_stalled() && (probe.refuses_writes() || is_much_slower)
}
