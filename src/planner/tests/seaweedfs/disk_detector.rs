//! The disk detector: which servers are fenced for their disks, and which are only reported.

use std::time::Duration;

use quorate_model::FindingCode;
use quorate_model::agent::{HostProbe, ProbeFault};
use quorate_model::seaweedfs::{AgentReport, HostFences};
use quorate_planner::seaweedfs::{HangDetector, OutlierFences, OutlierInput};

use super::*;

const FAST: u64 = 5;
const SLOW: u64 = 5000;

/// Servers `1` to `3`, whose agents report once a second.
struct Cluster {
    detector: OutlierFences,
    topology: Topology,
    now: Moment,
    /// The number of times that a server was fenced.
    moves: usize,
}

fn report(server: usize, write_ms: u64, fault: Option<ProbeFault>) -> AgentReport {
    AgentReport {
        address: server.to_string(),
        host: format!("h{server}"),
        host_probe: Some(HostProbe {
            directory: "/data".to_owned(),
            fault,
            write_ms,
            ..HostProbe::default()
        }),
        ..AgentReport::default()
    }
}

impl Cluster {
    fn new() -> Self {
        Self {
            detector: OutlierFences::default(),
            topology: servers(&[1, 2, 3], 5),
            now: Moment::ZERO,
            moves: 0,
        }
    }

    fn report(&mut self, seconds: u32, reports: &[AgentReport]) {
        for _ in 0..seconds {
            self.now = self.now.after(Duration::from_secs(1));
            let reports = Vec::from_iter(reports.iter().map(|it| (it, self.now)));
            self.observe(&reports);
        }
    }

    fn observe(&mut self, reports: &[(&AgentReport, Moment)]) {
        let input = OutlierInput {
            topology: &self.topology,
            reports,
            committed: &HostFences::default(),
            leads: true,
            is_automatic: true,
            now: self.now,
        };
        self.moves += self.detector.observe(&input).len();
    }

    fn run(&mut self, seconds: u32, write_ms: [u64; 3]) {
        self.report(seconds, &[1, 2, 3].map(|nth| report(nth, write_ms[nth - 1], None)));
    }

    fn fenced(&self) -> Vec<String> {
        self.detector.fenced(&self.topology).into_iter().collect()
    }

    fn codes(&self) -> Vec<FindingCode> {
        self.detector.findings().iter().map(|it| it.code.clone()).collect()
    }
}

#[test]
fn a_slow_disk_is_fenced_and_named_until_it_has_recovered() {
    let mut it = Cluster::new();
    it.run(2, [SLOW, FAST, FAST]);
    assert!(it.fenced().is_empty() && it.codes().is_empty());
    it.run(1, [SLOW, FAST, FAST]);
    assert_eq!(it.fenced(), ["1"]);
    assert_eq!(
        it.detector.findings()[0].problem,
        "servers whose disk hangs or is very slow: 1 (host h1, `/data`)"
    );
    it.run(29, [FAST; 3]);
    assert_eq!((it.fenced().len(), it.codes()), (1, vec![FindingCode::DiskStalled]));
    it.run(1, [FAST; 3]);
    assert!(it.fenced().is_empty() && it.codes().is_empty());
}

#[test]
fn only_faults_of_the_disk_itself_fence() {
    for (fault, fenced, codes) in [
        (ProbeFault::ReadOnly, 1, vec![FindingCode::DiskRefuses]),
        (ProbeFault::WriteFailed, 1, vec![FindingCode::DiskRefuses]),
        (ProbeFault::NoDescriptors, 0, vec![FindingCode::AgentDescriptors]),
        (ProbeFault::Full, 0, vec![]),
        (ProbeFault::Unknown, 0, vec![]),
    ] {
        let mut it = Cluster::new();
        it.report(5, &[1, 2, 3].map(|nth| report(nth, FAST, (nth == 1).then_some(fault))));
        assert_eq!((it.fenced().len(), it.codes()), (fenced, codes), "{fault:?}");
    }
}

#[test]
fn disks_that_are_slow_together_are_only_reported() {
    for write_ms in [[SLOW; 3], [SLOW, SLOW, FAST], [60_000, 2000, 2000], [2500, 400, 400]] {
        let mut it = Cluster::new();
        it.run(600, write_ms);
        assert_eq!(
            (it.moves, it.codes()),
            (0, vec![FindingCode::DiskStalled]),
            "{write_ms:?}"
        );
    }
}

#[test]
fn brief_stalls_on_an_overloaded_machine_fence_nothing() {
    let mut it = Cluster::new();
    for _ in 0..100 {
        it.run(2, [SLOW, FAST, FAST]);
        it.run(2, [FAST, SLOW, FAST]);
        it.run(2, [1900, FAST, FAST]);
    }
    assert_eq!((it.moves, it.codes()), (0, vec![]));
}

#[test]
fn one_report_is_not_confirmed_by_growing_old() {
    let (mut it, reports) = (Cluster::new(), [SLOW, FAST, FAST]);
    let reports = [1, 2, 3].map(|nth| report(nth, reports[nth - 1], None));
    for tenth in 0..100 {
        let now = Moment::ZERO.after(Duration::from_millis(100 * tenth));
        let arrived = [(&reports[0], Moment::ZERO), (&reports[1], now), (&reports[2], now)];
        it.now = now;
        it.observe(&arrived);
    }
    assert_eq!(it.moves, 0);
}

#[test]
fn peers_without_a_probe_are_not_known_to_be_better() {
    let mut it = Cluster::new();
    let earlier_release = AgentReport {
        host_probe: None,
        ..report(2, FAST, None)
    };
    it.report(10, &[report(1, SLOW, None), earlier_release, report(3, FAST, None)]);
    assert_eq!((it.moves, it.codes()), (0, vec![FindingCode::DiskStalled]));
}

#[test]
fn a_second_disk_of_three_is_not_fenced() {
    let mut it = Cluster::new();
    it.run(3, [SLOW, FAST, FAST]);
    it.run(20, [FAST, SLOW, FAST]);
    assert_eq!(it.fenced(), ["1"]);
}

#[test]
fn a_flapping_disk_stays_fenced() {
    for good_seconds in [20, 40, 280] {
        let mut it = Cluster::new();
        for _ in 0..20 {
            it.run(5, [SLOW, FAST, FAST]);
            it.run(good_seconds, [FAST; 3]);
        }
        assert_eq!((it.moves, it.fenced().len()), (1, 1), "{good_seconds}");
        it.run(300, [FAST; 3]);
        assert!(it.fenced().is_empty());
    }
}

#[test]
fn a_bad_disk_does_not_cancel_the_fence_of_a_full_one() {
    let mut topology = servers(&[1, 2, 3], 5);
    put(&mut topology, 1, 10, &["1", "2"]);
    put(&mut topology, 2, 10, &["2", "3"]);
    let mut detector = HangDetector::default();
    let fenced = |detector: &HangDetector| {
        let mut volumes = detector.volumes_to_fence(&topology, Moment::ZERO);
        volumes.extend(detector.volumes_to_avoid(&topology, &Policies::new()));
        Vec::from_iter(volumes.into_keys())
    };
    detector.set_outliers(["1".to_owned()].into(), [].into());
    assert_eq!(fenced(&detector), [1]);
    detector.set_exhausted(["3".to_owned()].into());
    assert_eq!(fenced(&detector), [2]);
}
