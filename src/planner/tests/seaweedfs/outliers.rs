//! Fences for network faults, and the rules that they share with those for bad disks.

use std::time::Duration;

use quorate_model::agent::{HostProbe, LinkProbe, ProcessState};
use quorate_model::seaweedfs::{AgentReport, FailureDomain, HostFences, Policy, ServerRole};
use quorate_planner::seaweedfs::{
    HangDetector, OutlierFences, OutlierInput, Violation, audit_fence, keep_only_last_copies,
};

use super::*;

const HOSTS: [&str; 3] = ["1", "2", "3"];

/// Hosts `1` to `3` with a volume server each, and with a filer on the first two. Agents report once a second.
struct Site {
    fences: OutlierFences,
    committed: HostFences,
    topology: Topology,
    /// The hosts whose filers cannot read their store.
    without_store: &'static str,
    leads: bool,
    is_automatic: bool,
    now: Moment,
    moves: usize,
}

impl Site {
    fn new() -> Self {
        let mut site = Self {
            fences: OutlierFences::default(),
            committed: HostFences::default(),
            topology: servers(&[1, 2, 3], 5),
            without_store: "",
            leads: true,
            is_automatic: true,
            now: Moment::ZERO,
            moves: 0,
        };
        site.run(10, &[]);
        site
    }

    fn report(&self, host: &str, is_filer: bool, lossy: &[&str]) -> AgentReport {
        let link = |peer: &str| LinkProbe {
            peer: peer.to_owned(),
            sent: 10,
            lost: 3 * u8::from(lossy.iter().any(|it| it.contains(host) && it.contains(peer))),
        };
        let links = Vec::from_iter(HOSTS.into_iter().filter(|it| *it != host).map(link));
        let mut report = AgentReport {
            address: host.to_owned(),
            roles: [ServerRole::Volume].into(),
            server: ProcessState::Running,
            host_probe: Some(HostProbe::of_links(&links)),
            ..AgentReport::default()
        };
        if is_filer {
            report.address.push_str(":8888");
            report.roles = [ServerRole::Filer, ServerRole::Gateway].into();
            report.store_fails = self.without_store.contains(host);
            if self.committed.stopped_filers.contains(&report.address) {
                report.server = ProcessState::Waiting;
            }
        }
        report
    }

    /// `lossy` names each link by its two hosts.
    fn run(&mut self, seconds: u32, lossy: &[&str]) {
        for _ in 0..seconds {
            self.now = self.now.after(Duration::from_secs(1));
            let agents = [("1", false), ("2", false), ("3", false), ("1", true), ("2", true)];
            let reports = agents.map(|(host, is_filer)| self.report(host, is_filer, lossy));
            let input = OutlierInput {
                topology: &self.topology,
                reports: &Vec::from_iter(reports.iter().map(|it| (it, self.now))),
                committed: &self.committed,
                leads: self.leads,
                is_automatic: self.is_automatic,
                now: self.now,
            };
            self.moves += self.fences.observe(&input).len();
            if self.leads {
                self.committed = self.fences.host_fences();
            }
        }
    }

    /// The fenced volume servers and the stopped filers.
    fn state(&self) -> String {
        let fenced = self.fences.fenced(&self.topology).into_iter();
        Vec::from_iter(fenced.chain(self.committed.stopped_filers.clone())).join(" ")
    }
}

#[test]
fn the_fenced_host_is_the_one_that_the_others_can_best_do_without() {
    for (lossy, without_store, expected) in [
        (&["13"][..], "", "3"),
        (&["23"], "", "3"),
        (&["12"], "", "2 2:8888"),
        (&["12"], "1", "1 1:8888"),
        (&["13"], "1", "1 1:8888"),
        (&["12"], "12", "2"),
        (&["12", "13"], "", "1 1:8888"),
        (&["12", "13", "23"], "", ""),
    ] {
        let mut site = Site::new();
        site.without_store = without_store;
        site.run(4, lossy);
        assert_eq!(site.state(), expected, "{lossy:?} {without_store}");
        site.run(600, lossy);
        assert_eq!((site.state(), site.moves), (expected.to_owned(), expected.len().min(1)));
        site.run(40, &[]);
        assert!(site.committed.is_empty() && site.fences.findings().is_empty());
    }
}

#[test]
fn neither_a_follower_nor_a_paused_leader_fences_a_host() {
    for (leads, is_automatic) in [(false, true), (true, false)] {
        let mut site = Site::new();
        (site.leads, site.is_automatic) = (leads, is_automatic);
        site.run(60, &["12"]);
        assert_eq!((site.state().as_str(), site.moves), ("", 0));
    }
}

#[test]
fn a_new_leader_keeps_the_committed_end() {
    let mut site = Site::new();
    site.without_store = "1";
    site.run(4, &["12"]);
    (site.fences, site.without_store) = (OutlierFences::default(), "");
    site.run(120, &["12"]);
    assert_eq!((site.state().as_str(), site.moves), ("1 1:8888", 1));
}

#[test]
fn a_flapping_link_causes_one_move() {
    let mut site = Site::new();
    for flap in 0..20 {
        site.run(5, &["12"]);
        // The filer returns after the first fault, and is stopped again only five minutes after its first stop.
        let is_stopped = !(1..5).contains(&flap);
        assert_eq!(site.committed.stopped_filers.len(), usize::from(is_stopped), "{flap}");
        site.run(60, &[]);
        assert_eq!(
            (site.committed.stopped_filers.len(), site.moves),
            (usize::from(flap >= 5), 1)
        );
    }
}

#[test]
fn a_fence_gives_way_to_that_of_the_real_culprit() {
    for (first, then, expected) in [("23", ["23", "12"], "2 2:8888"), ("12", ["12", "13"], "1 1:8888")] {
        let mut site = Site::new();
        site.run(4, &[first]);
        site.run(6, &then);
        assert_eq!(site.state(), expected);
    }
}

#[test]
fn a_stopped_filer_returns_when_the_other_one_fails() {
    let mut site = Site::new();
    site.run(4, &["12"]);
    site.without_store = "1";
    site.run(19, &["12"]);
    assert_eq!(site.state(), "2 2:8888");
    site.run(1, &["12"]);
    assert_eq!(site.state(), "2");
}

#[test]
fn the_filer_beside_a_last_copy_keeps_running() {
    for (holders, expected) in [(&["2"][..], "1 1:8888"), (&["1", "2"], "2")] {
        let mut site = Site::new();
        for (id, holder) in (1..).zip(holders) {
            put(&mut site.topology, id, 0, &[holder]);
        }
        site.run(10, &["12"]);
        assert_eq!(site.state(), expected);
    }
}

#[test]
fn a_fenced_server_is_a_source_only_of_last_copies() {
    let mut topology = servers(&[1, 2, 3], 5);
    put(&mut topology, 1, 10, &["1"]);
    put(&mut topology, 2, 10, &["1", "2"]);
    keep_only_last_copies(&mut topology, &["1".to_owned()].into());
    let report = health_report(&topology, &Policies::new());
    let copies = report.findings.iter().flat_map(|it| &it.steps).map(|step| match step {
        Step::Copy { volume, from, to, .. } if to != "1" => (*volume, from.as_str()),
        step => panic!("{step}"),
    });
    assert_eq!(Vec::from_iter(copies), [(1, "1"), (2, "2")]);
}

fn with_minimum(minimum: usize) -> Policies {
    let mut policies = Policies::new();
    let policy = Policy {
        copies: 3,
        minimum,
        failure_domain: FailureDomain::Servers,
        grace_s: None,
        rate_mib: None,
    };
    policies.by_collection.insert("b".to_owned(), policy);
    policies
}

#[test]
fn a_bucket_keeps_the_servers_for_its_minimum_and_during_probation_for_its_target() {
    let mut topology = servers(&[1, 2, 3], 5);
    put(&mut topology, 1, 10, &["1", "2"]);
    put(&mut topology, 2, 20, &HOSTS);
    for (minimum, is_active, expected) in [(2, true, &[1, 2][..]), (2, false, &[1]), (3, true, &[])] {
        let (mut detector, first, policies) = (HangDetector::default(), ["1".to_owned()].into(), with_minimum(minimum));
        if is_active {
            detector.set_outliers(first, [].into());
        } else {
            detector.set_outliers([].into(), first);
        }
        let avoided = detector.volumes_to_avoid(&topology, &policies);
        assert_eq!(audit_fence(&topology, &policies, &avoided), Ok(()));
        assert_eq!(Vec::from_iter(avoided.into_keys()), expected);
    }
}

#[test]
fn the_audit_refuses_fences_that_leave_too_few_servers() {
    let mut topology = servers(&[1, 2, 3], 5);
    put(&mut topology, 1, 10, &["1", "2"]);
    put(&mut topology, 2, 10, &["2", "3"]);
    for (avoided, minimum, violation) in [
        (&["1", "3"][..], 1, Violation::MajorityFenced),
        (&["1"], 3, Violation::BelowMinimum),
        (&["3"], 2, Violation::StaleTopology),
    ] {
        let volumes = (1..).zip(avoided.iter().map(|it| (*it).to_owned())).collect();
        assert_eq!(audit_fence(&topology, &with_minimum(minimum), &volumes), Err(violation));
    }
}
