//! Finds stalled and failing disks, and decides which volume servers are fenced for them.
//!
//! Inputs: the agents' host probes and the listed volume servers. Rule: a server is fenced once its disk has been much
//! worse than those of at least half of all servers for two seconds. The fence ends when the disk has worked for 30 s,
//! or for five minutes after a relapse. Invariant: at most half of the servers are fenced, so a fault that most disks
//! share is only reported.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::agent::{HostProbe, ProbeFault};
use quorate_model::seaweedfs::{AgentReport, StorageFinding, Topology};

use super::problems::{DiskProblem, ProbedDisk, ServerProblem, finding_without_steps};
use super::withheld::is_minority;

/// An older report says nothing about the disk.
const FRESH_FOR: Duration = Duration::from_secs(3);
/// A problem counts once reports have shown it for this long. A disk that stalls for all servers shows in all reports by then.
const CONFIRMED_AFTER: Duration = Duration::from_secs(2);
/// A stalled disk is much worse than one that is this many times faster.
const FASTER_BY: u32 = 10;
/// A fence ends when the disk has shown no problem for this long.
const RECOVERED_AFTER: Duration = Duration::from_secs(30);
/// A server that is fenced again within this time is flapping, and must then show no problem for as long.
const FLAPPING_WINDOW: Duration = Duration::from_mins(5);

/// One supervisor's view of the servers' disks. All maps are by server address.
#[derive(Debug, Clone, Default)]
pub struct DiskDetector {
    suspects: BTreeMap<String, Suspect>,
    fences: BTreeMap<String, Fence>,
    /// When recent fences ended.
    lifted: BTreeMap<String, Moment>,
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

#[derive(Debug, Clone)]
struct Fence {
    disk: ProbedDisk,
    last_problem_at: Moment,
    recovered_after: Duration,
}

impl DiskDetector {
    /// Records the agents' latest reports, each with the time of its arrival. Returns the newly fenced servers.
    pub fn observe(&mut self, topology: &Topology, reports: &[(&AgentReport, Moment)], now: Moment) -> Vec<String> {
        let probes: BTreeMap<&String, _> = reports
            .iter()
            .copied()
            .filter(|(report, at)| now.since(*at) < FRESH_FOR && !report.address.is_empty())
            .filter_map(|(report, at)| Some((&report.address, (report, report.host_probe.as_ref()?, at))))
            .collect();
        let peers = topology.servers.keys().filter(|it| !self.fences.contains_key(*it));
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
        self.lift_fences(now);
        self.add_fences(now)
    }

    fn lift_fences(&mut self, now: Moment) {
        for (address, suspect) in &self.suspects {
            if let Some(fence) = self.fences.get_mut(address) {
                fence.last_problem_at = now;
                if suspect.disk.problem != DiskProblem::NoDescriptors {
                    fence.disk = suspect.disk.clone();
                }
            }
        }
        self.lifted.retain(|_, at| now.since(*at) < FLAPPING_WINDOW);
        let recovered = self
            .fences
            .extract_if(.., |_, it| now.since(it.last_problem_at) >= it.recovered_after);
        self.lifted.extend(recovered.map(|(address, _)| (address, now)));
    }

    fn add_fences(&mut self, now: Moment) -> Vec<String> {
        let mut added = Vec::new();
        for (address, suspect) in &self.suspects {
            let is_confirmed = |since: Moment| suspect.latest.since(since) >= CONFIRMED_AFTER;
            if suspect.outlier_since.is_some_and(is_confirmed) && !self.fences.contains_key(address) {
                let is_flapping = self.lifted.contains_key(address);
                let fence = Fence {
                    disk: suspect.disk.clone(),
                    last_problem_at: now,
                    recovered_after: if is_flapping { FLAPPING_WINDOW } else { RECOVERED_AFTER },
                };
                self.fences.insert(address.clone(), fence);
                added.push(address.clone());
            }
        }
        added
    }

    /// The listed servers that are fenced. None, if other servers have left and these are now the majority.
    #[must_use]
    pub fn fenced(&self, topology: &Topology) -> BTreeSet<String> {
        let listed = self.fences.keys().filter(|it| topology.servers.contains_key(*it));
        Some(listed.cloned().collect())
            .filter(|fenced| is_minority(topology, fenced))
            .unwrap_or_default()
    }

    /// A finding for each kind of confirmed problem, whether or not its servers are fenced.
    #[must_use]
    pub fn findings(&self) -> Vec<StorageFinding> {
        let confirmed = self
            .suspects
            .iter()
            .filter(|(_, it)| it.latest.since(it.first) >= CONFIRMED_AFTER)
            .map(|(address, it)| (address, &it.disk));
        let fenced = self.fences.iter().map(|(address, it)| (address, &it.disk));
        let mut by_problem: BTreeMap<DiskProblem, BTreeMap<&String, &ProbedDisk>> = BTreeMap::new();
        for (address, disk) in confirmed.chain(fenced) {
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
