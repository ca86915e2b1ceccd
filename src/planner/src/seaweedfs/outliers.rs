//! Fences the servers that still answer, but whose disk or network is much worse than their peers'
//! (docs/decisions/seaweedfs-hangs.md).
//!
//! Inputs: the agents' reports, the listed volume servers and the committed fences. Rule: a fence is *active*, and its
//! volume servers count as lost, until the fault has been absent for 30 s. They are then *on probation* until five
//! minutes after its start: their copies count again, but uploads still avoid them, so that a relapse moves nothing.
//! Invariant: at most half of the volume servers are under an active fence.
//!
//! Every supervisor judges the disks by itself. Only the leader fences hosts, and the others adopt its choice.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::agent::LinkProbe;
use quorate_model::seaweedfs::{AgentReport, HostFences, ServerRole, StorageFinding, Topology};

use super::disk_detector::{DiskDetector, FRESH_FOR};
use super::filer_stops::{FilerState, FilerStops};
use super::text::fenced_hosts_finding;
use super::withheld::is_minority;
use crate::links::{LinkDetector, LinkFault};

/// A fence is active until its fault has been absent for this long.
const RECOVERED_AFTER: Duration = Duration::from_secs(30);
/// A fence lasts at least this long. After a relapse, the fault must be absent for as long.
pub(super) const FLAPPING_WINDOW: Duration = Duration::from_mins(5);

/// The subject of a fence.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outlier {
    /// The volume server with this address has a bad disk.
    Disk(String),
    /// This host loses packets, or is the chosen end of a broken link.
    Host(String),
}

/// The inputs of a round.
#[derive(Debug, Clone, Copy)]
pub struct OutlierInput<'a> {
    /// The leading master's topology.
    pub topology: &'a Topology,
    /// The agents' latest reports, each with the time of its arrival.
    pub reports: &'a [(&'a AgentReport, Moment)],
    /// The fences in the record.
    pub committed: &'a HostFences,
    /// Whether this supervisor leads.
    pub leads: bool,
    /// Whether the cluster is neither paused nor under `repair: manual`.
    pub is_automatic: bool,
    /// The time.
    pub now: Moment,
}

/// One supervisor's fences for bad disks and network faults.
#[derive(Debug, Clone, Default)]
pub struct OutlierFences {
    disks: DiskDetector,
    links: LinkDetector,
    fences: BTreeMap<Outlier, Fence>,
    filers: FilerStops,
    /// Whether this supervisor led in the previous round.
    led: bool,
}

#[derive(Debug, Clone, Copy)]
struct Fence {
    since: Moment,
    last_fault_at: Moment,
    is_active: bool,
    has_relapsed: bool,
}

impl Outlier {
    fn covers(&self, server: &str) -> bool {
        match self {
            Self::Disk(address) => address == server,
            Self::Host(host) => host == LinkProbe::host_of(server),
        }
    }

    fn host(&self) -> Option<&str> {
        match self {
            Self::Disk(_) => None,
            Self::Host(host) => Some(host),
        }
    }
}

impl<'a> OutlierInput<'a> {
    pub(super) fn fresh_reports(&self) -> impl Iterator<Item = &'a AgentReport> + use<'a> {
        let now = self.now;
        let fresh = self.reports.iter().filter(move |(_, at)| now.since(*at) < FRESH_FOR);
        fresh.map(|(report, _)| *report)
    }
}

impl Fence {
    const fn new(now: Moment) -> Self {
        Self {
            since: now,
            last_fault_at: now,
            is_active: true,
            has_relapsed: false,
        }
    }
}

impl OutlierFences {
    /// Runs a round, and returns the subjects of new fences. Call it at least once a second.
    pub fn observe(&mut self, input: &OutlierInput<'_>) -> Vec<Outlier> {
        let probes = input.reports.iter().filter(|(report, _)| !report.address.is_empty());
        let probes = probes
            .filter_map(|(report, at)| Some((LinkProbe::host_of(&report.address), report.host_probe.as_ref()?, *at)));
        self.links.observe(&Vec::from_iter(probes), input.now);
        self.disks.observe(input.topology, input.reports, input.now);
        if !(std::mem::replace(&mut self.led, input.leads) && input.leads) {
            self.adopt(input.committed, input.now);
        }
        let faults = self.links.faults();
        self.expire(&faults, input);
        let hosts = faults.iter().filter(|_| input.is_automatic);
        let hosts = hosts.filter_map(|fault| self.culprit(fault, input)).map(Outlier::Host);
        let mut outliers = Vec::from_iter(self.disks.outliers().into_iter().map(Outlier::Disk).chain(hosts));
        outliers.retain(|outlier| self.fence(outlier, input));
        let active = self.fences.iter().filter(|(_, fence)| fence.is_active);
        let disks = active.filter_map(|(outlier, _)| match outlier {
            Outlier::Disk(server) => Some(server),
            Outlier::Host(_) => None,
        });
        self.disks.set_fenced(&disks.collect());
        if input.leads {
            let active = hosts_where(&self.fences, |it| it.is_active);
            let faulty = hosts_where(&self.fences, |it| it.is_active && it.last_fault_at == input.now);
            self.filers.update(&faulty, &active, input);
        }
        outliers
    }

    fn adopt(&mut self, committed: &HostFences, now: Moment) {
        self.fences
            .retain(|outlier, _| outlier.host().is_none_or(|host| committed.hosts.contains(host)));
        for host in &committed.hosts {
            let outlier = Outlier::Host(host.clone());
            self.fences.entry(outlier).or_insert_with(|| Fence::new(now));
        }
        self.filers.adopt(&committed.stopped_filers, now);
    }

    fn expire(&mut self, faults: &[LinkFault], input: &OutlierInput<'_>) {
        let now = input.now;
        self.fences.retain(|outlier, fence| {
            let has_fault = match outlier {
                Outlier::Disk(server) => self.disks.is_suspect(server),
                Outlier::Host(host) => faults.iter().any(|fault| fault.affects(host)),
            };
            if fence.is_active && has_fault {
                fence.last_fault_at = now;
            }
            let recovered_after = if fence.has_relapsed {
                FLAPPING_WINDOW
            } else {
                RECOVERED_AFTER
            };
            fence.is_active &= now.since(fence.last_fault_at) < recovered_after;
            fence.is_active || now.since(fence.since) < FLAPPING_WINDOW || outlier.host().is_some() && !input.leads
        });
    }

    /// The host without which the others reach each other. Of a link, it is the end that is fenced already, or else the
    /// one with the less useful filer, or else the last by name.
    fn culprit(&self, fault: &LinkFault, input: &OutlierInput<'_>) -> Option<String> {
        let carries_uploads = |host: &String| {
            let mut local = input
                .fresh_reports()
                .filter(|it| LinkProbe::host_of(&it.address) == host);
            local.any(|it| it.roles.iter().any(|role| *role != ServerRole::Master))
        };
        let rank = |host: &String| {
            let fence = self.fences.get(&Outlier::Host(host.clone()));
            let filer = fence.is_none().then(|| FilerState::of(host, input));
            (Reverse(fence.map(|it| it.is_active)), filer, Reverse(host.clone()))
        };
        match fault {
            LinkFault::Host(host) => carries_uploads(host).then(|| host.clone()),
            LinkFault::Pair(a, b) if carries_uploads(a) && carries_uploads(b) => {
                [a, b].into_iter().min_by_key(|host| rank(host)).cloned()
            }
            LinkFault::Pair(..) | LinkFault::Widespread(_) => None,
        }
    }

    /// Activates a fence if the minority rule allows it, and returns whether it is new.
    fn fence(&mut self, outlier: &Outlier, input: &OutlierInput<'_>) -> bool {
        let (before, now) = (self.fences.get(outlier).copied(), input.now);
        if before.map_or_else(|| outlier.host().is_some() && !input.leads, |it| it.is_active) {
            return false;
        }
        // Loss on one host can first look like a broken link, of which the wrong end was then fenced.
        let yields = |other: &Outlier, fence: &Fence| {
            outlier.host().is_some() && other.host().is_some() && fence.last_fault_at < now && !fence.has_relapsed
        };
        let mut servers = self.servers_where(input.topology, |other, it| it.is_active && !yields(other, it));
        servers.extend(input.topology.servers.keys().filter(|it| outlier.covers(it)).cloned());
        if !is_minority(input.topology, &servers) {
            return false;
        }
        for (other, fence) in &mut self.fences {
            fence.is_active &= !yields(other, fence);
        }
        let fence = Fence {
            has_relapsed: before.is_some(),
            ..Fence::new(now)
        };
        self.fences.insert(outlier.clone(), fence);
        before.is_none()
    }

    fn servers_where(&self, topology: &Topology, condition: impl Fn(&Outlier, &Fence) -> bool) -> BTreeSet<String> {
        let is_covered = |server: &&String| {
            let mut fences = self.fences.iter();
            fences.any(|(outlier, fence)| outlier.covers(server) && condition(outlier, fence))
        };
        topology.servers.keys().filter(is_covered).cloned().collect()
    }

    /// The listed servers under an active fence. None, if other servers have left and these are now the majority.
    #[must_use]
    pub fn fenced(&self, topology: &Topology) -> BTreeSet<String> {
        Some(self.servers_where(topology, |_, fence| fence.is_active))
            .filter(|fenced| is_minority(topology, fenced))
            .unwrap_or_default()
    }

    /// The listed servers under an active fence for their disk.
    #[must_use]
    pub fn with_bad_disk(&self, topology: &Topology) -> BTreeSet<String> {
        self.servers_where(topology, |outlier, fence| fence.is_active && outlier.host().is_none())
    }

    /// The listed servers on probation.
    #[must_use]
    pub fn on_probation(&self, topology: &Topology) -> BTreeSet<String> {
        self.servers_where(topology, |_, fence| !fence.is_active)
    }

    /// The fences to commit.
    #[must_use]
    pub fn host_fences(&self) -> HostFences {
        HostFences {
            hosts: self
                .fences
                .keys()
                .filter_map(Outlier::host)
                .map(str::to_owned)
                .collect(),
            stopped_filers: self.filers.addresses(),
        }
    }

    /// The findings for bad disks, whether or not they are fenced, and for hosts whose fence takes a server out of service.
    #[must_use]
    pub fn findings(&self) -> Vec<StorageFinding> {
        let mut findings = self.disks.findings();
        let hosts = hosts_where(&self.fences, |it| it.is_active);
        findings.extend(fenced_hosts_finding(&hosts, &self.filers.addresses()));
        findings
    }
}

fn hosts_where(fences: &BTreeMap<Outlier, Fence>, condition: impl Fn(&Fence) -> bool) -> BTreeSet<&str> {
    let matching = fences.iter().filter(|(_, fence)| condition(fence));
    matching.filter_map(|(outlier, _)| outlier.host()).collect()
}
