//! Handovers away from a master that routers cannot reach or whose disk or link is bad, and the cases that allow none.

use std::time::Duration;

use quorate_model::agent::{HostProbe, ProbeFault};
use quorate_model::cluster::Record;
use quorate_model::mariadb::Pause;
use quorate_model::redis::{Grace, HealthReport, Observation, PendingRepairs, Policy, Redis, Role, Spec, Step};
use quorate_model::{Moment, Severity, UnixMillis};
use quorate_planner::links::LinkFault;
use quorate_planner::redis::{Evacuations, Offsets, RouterReach, Symptoms, assess, audit, plan, urgent_bars};

use crate::scene::{Scene, address, id};

/// One supervisor that polls once a second, and needs no votes.
struct Supervisor {
    scene: Scene,
    record: Record<Redis>,
    symptoms: Symptoms,
    evacuations: Evacuations,
    pending: PendingRepairs,
    now: Moment,
}

impl Supervisor {
    fn new() -> Self {
        let mut symptoms = Symptoms::default();
        for nth in 1..=6 {
            symptoms.hosts.insert(id(nth), format!("db{nth}"));
            symptoms.probes.insert(id(nth), HostProbe::default());
        }
        Self {
            scene: Scene::healthy(),
            record: Record::new(Spec {
                automatic: true,
                policy: Policy::Store,
                grace: Grace::default(),
                nodes: 6,
            }),
            symptoms,
            evacuations: Evacuations::default(),
            pending: PendingRepairs::default(),
            now: Moment::ZERO,
        }
    }

    /// Each router misses the listed nodes, and reaches all others.
    fn with_routers(routers: &[&[usize]]) -> Self {
        let mut supervisor = Self::new();
        supervisor.route(routers);
        supervisor
    }

    fn route(&mut self, routers: &[&[usize]]) {
        let reach = |missed: &&[usize]| RouterReach {
            unreachable: missed.iter().copied().map(address).collect(),
            reachable: (1..=6).filter(|nth| !missed.contains(nth)).map(address).collect(),
        };
        self.symptoms.routers = routers.iter().map(reach).collect();
    }

    fn disk(&mut self, nth: usize, write_ms: u64, fault: Option<ProbeFault>) {
        let probe = HostProbe {
            directory: "/data".to_owned(),
            fault,
            write_ms,
            ..HostProbe::default()
        };
        self.symptoms.probes.insert(id(nth), probe);
    }

    fn poll(&mut self) -> HealthReport {
        self.now = self.now.after(Duration::from_secs(1));
        let observations = &mut self.scene.observations;
        Offsets::default().exclude(observations, &self.record.eligibility());
        let mut report = assess(&self.record, observations);
        self.evacuations
            .examine(&self.record, &mut report, observations, &self.symptoms, self.now);
        self.pending.update(&report, self.now);
        report
    }

    /// The first handovers that are executed within `seconds`, as pairs of master and successor.
    fn handovers(&mut self, seconds: u64) -> Vec<(usize, usize)> {
        let number = |node| (1..=6).find(|nth| id(*nth) == node).unwrap();
        for _ in 0..seconds {
            let report = self.poll();
            let planned = plan(&self.record, &report, &self.pending, &[], 0, self.now);
            let ready = planned.iter().filter(|it| it.wait_for.is_none());
            let mut handovers = Vec::new();
            for step in ready.flat_map(|it| it.finding.steps()) {
                if let Step::HandOver { node, from } = step {
                    assert_eq!(audit(&self.record, &self.scene.observations, step), Ok(()));
                    handovers.push((number(from.clone()), number(node.clone())));
                }
            }
            if !handovers.is_empty() {
                return handovers;
            }
        }
        Vec::new()
    }

    fn findings(&mut self) -> Vec<(String, Severity)> {
        let findings = self.poll().findings;
        findings.iter().map(|it| (it.code.to_string(), it.severity)).collect()
    }

    /// Gives the slots of master `from` to its replica `to`.
    fn swap(&mut self, from: usize, to: usize) {
        self.scene.each(|view| {
            let former = view.nodes.get_mut(&id(from)).unwrap();
            let slots = std::mem::take(&mut former.slots);
            former.role = Role::Replica { of: id(to) };
            let next = view.nodes.get_mut(&id(to)).unwrap();
            (next.slots, next.role) = (slots, Role::Master);
        });
        self.scene.view(from, |view| {
            (view.replication.source, view.replication.link_up) = (Some(address(to)), true);
        });
    }
}

#[test]
fn a_master_that_most_routers_miss_hands_over() {
    for routers in [&[&[1][..]][..], &[&[1], &[1], &[]]] {
        let mut it = Supervisor::with_routers(routers);
        assert_eq!(it.handovers(10), []);
        let finding = it.poll().findings.remove(0);
        assert_eq!(finding.code.as_str(), "master.unrouted");
        assert_eq!(finding.severity, Severity::Critical);
        assert!(finding.problem.contains("on host db1"), "{}", finding.problem);
        assert_eq!(it.handovers(2), [(1, 4)]);
    }
}

#[test]
fn a_fault_that_a_handover_would_not_end_is_only_reported() {
    let all: &[usize] = &[1, 2, 3, 4, 5, 6];
    for (routers, severity) in [
        (&[&[1][..], &[]][..], Severity::Warning),
        (&[&[1], &[], &[]], Severity::Warning),
        (&[all], Severity::Critical),
        (&[all, &[1], &[]], Severity::Critical),
        (&[&[1, 4]], Severity::Critical),
    ] {
        let mut it = Supervisor::with_routers(routers);
        assert_eq!(it.handovers(60), [], "{routers:?}");
        assert_eq!(it.findings()[0], ("master.unrouted".to_owned(), severity));
    }
}

#[test]
fn a_replica_that_routers_miss_and_a_master_that_nobody_reaches_are_left_to_other_rules() {
    let mut it = Supervisor::with_routers(&[&[4]]);
    assert_eq!((it.handovers(30), it.findings()), (vec![], vec![]));
    let mut it = Supervisor::with_routers(&[&[1]]);
    it.scene.observations.insert(address(1), Observation::Unresponsive);
    assert_eq!(it.handovers(30), []);
    assert_eq!(it.findings(), [("master.quiet".to_owned(), Severity::Warning)]);
}

#[test]
fn no_handover_goes_to_an_unfit_replica_or_overrides_the_operator() {
    fn pause() -> Pause {
        Pause {
            by: String::new(),
            why: String::new(),
            at: UnixMillis(0),
            until: None,
        }
    }
    let obstacles: [fn(&mut Supervisor); 6] = [
        |it| it.record.paused = Some(pause()),
        |it| it.record.spec.automatic = false,
        |it| drop(it.record.maintenance.insert(id(4).as_str().to_owned(), pause())),
        |it| it.scene.view(4, |view| view.replication.link_up = false),
        |it| it.scene.view(4, |view| view.aof_write_failed = true),
        |it| it.disk(4, 5000, None),
    ];
    for (nth, obstacle) in obstacles.into_iter().enumerate() {
        let mut it = Supervisor::with_routers(&[&[1]]);
        obstacle(&mut it);
        assert_eq!(it.handovers(60), [], "obstacle {nth}");
        let fresh = Supervisor::with_routers(&[&[1]]);
        (it.scene, it.record, it.symptoms) = (fresh.scene, fresh.record, fresh.symptoms);
        assert_eq!(it.handovers(13), [(1, 4)], "after obstacle {nth}");
    }
}

#[test]
fn short_faults_do_not_add_up() {
    let mut it = Supervisor::new();
    for _ in 0..20 {
        it.route(&[&[1]]);
        it.disk(2, 3000, None);
        assert_eq!(it.handovers(9), []);
        it.route(&[]);
        it.disk(2, 1, None);
        assert_eq!(it.findings(), []);
    }
}

#[test]
fn a_host_is_left_at_most_once_in_five_minutes() {
    // The fault follows the master, or an operator moves the master back to the faulty host.
    for (master, replica) in [(4, 1), (1, 4)] {
        let mut it = Supervisor::with_routers(&[&[1]]);
        assert_eq!(it.handovers(13), [(1, 4)]);
        it.swap(1, 4);
        assert_eq!(it.handovers(30), []);
        if master == 1 {
            it.swap(4, 1);
        }
        it.route(&[&[master]]);
        assert_eq!(it.handovers(265), []);
        assert_eq!(it.handovers(10), [(master, replica)]);
    }
}

#[test]
fn all_masters_of_a_host_leave_it_together() {
    let mut it = Supervisor::with_routers(&[&[1, 2]]);
    it.symptoms.hosts.insert(id(2), "db1".to_owned());
    assert_eq!(it.handovers(13), [(1, 4), (2, 5)]);
}

#[test]
fn a_master_with_a_bad_disk_hands_over_to_a_replica_with_a_fast_one() {
    for (write_ms, fault, code) in [
        (5000, None, "disk.stalled"),
        (1, Some(ProbeFault::ReadOnly), "disk.refuses"),
        (1, Some(ProbeFault::WriteFailed), "disk.refuses"),
    ] {
        let mut it = Supervisor::new();
        it.disk(1, write_ms, fault);
        assert_eq!(it.handovers(13), [(1, 4)]);
        it.swap(1, 4);
        assert_eq!(it.findings(), [(code.to_owned(), Severity::Warning)]);
        assert!(it.poll().findings[0].problem.contains("on host db1"));
    }
}

#[test]
fn no_disk_handover_without_a_clearly_better_replica() {
    let cases: [fn(&mut Supervisor); 6] = [
        |it| (1..=6).for_each(|nth| it.disk(nth, 5000, None)),
        |it| it.disk(4, 400, None),
        |it| it.disk(4, 1, Some(ProbeFault::Full)),
        |it| drop(it.symptoms.probes.remove(&id(4))),
        |it| it.route(&[&[4]]),
        |it| it.disk(1, 1, Some(ProbeFault::NoDescriptors)),
    ];
    for (nth, case) in cases.into_iter().enumerate() {
        let mut it = Supervisor::new();
        it.disk(1, 5000, None);
        case(&mut it);
        assert_eq!(it.handovers(60), [], "case {nth}");
    }
}

fn ip(nth: usize) -> String {
    format!("10.0.0.{nth}")
}

fn unreachable() -> Observation {
    Observation::Unreachable { why: String::new() }
}

/// Master 1 has the replicas 4 and 5, and cannot reach 4.
fn with_broken_link() -> Supervisor {
    let mut it = Supervisor::new();
    it.scene.follows(5, 1);
    it.symptoms.links = vec![LinkFault::Pair(ip(1), ip(4))];
    it
}

#[test]
fn a_master_on_a_lossy_host_hands_over_although_it_misses_polls() {
    let mut it = Supervisor::new();
    it.symptoms.links = vec![LinkFault::Host(ip(1))];
    for _ in 0..5 {
        let answer = it.scene.observations.insert(address(1), Observation::Unresponsive);
        assert_eq!(it.handovers(1), []);
        it.scene.observations.extend(answer.map(|it| (address(1), it)));
        assert_eq!(it.handovers(1), []);
    }
    assert_eq!(it.handovers(2), [(1, 4)]);
    assert_eq!(it.findings(), [("master.link".to_owned(), Severity::Warning)]);
}

#[test]
fn supervisors_at_both_ends_of_a_broken_link_choose_the_replica_that_reaches_all() {
    for hidden in [None, Some(1), Some(4)] {
        let mut it = with_broken_link();
        it.scene
            .observations
            .extend(hidden.map(|nth| (address(nth), unreachable())));
        assert_eq!(it.handovers(13), [(1, 5)], "{hidden:?}");
    }
}

#[test]
fn a_link_fault_without_a_better_replica_moves_nothing() {
    let cases: [fn(&mut Supervisor); 8] = [
        |it| it.scene.follows(5, 2),
        |it| it.symptoms.links = vec![LinkFault::Host(ip(4))],
        |it| it.symptoms.links = vec![LinkFault::Pair(ip(1), ip(2))],
        |it| it.symptoms.links = vec![LinkFault::Widespread((1..=6).map(ip).collect())],
        |it| it.symptoms.links.push(LinkFault::Host(ip(5))),
        |it| it.disk(5, 5000, None),
        |it| it.scene.kill(4),
        |it| it.record.spec.automatic = false,
    ];
    for (nth, case) in cases.into_iter().enumerate() {
        let mut it = with_broken_link();
        case(&mut it);
        assert_eq!(it.handovers(60), [], "case {nth}");
    }
}

#[test]
fn a_master_that_is_cut_off_from_its_only_replica_gets_a_spare_one() {
    for (has_spare, expected) in [(true, Some(5)), (false, None)] {
        let mut it = Supervisor::new();
        it.symptoms.links = vec![LinkFault::Pair(ip(1), ip(4))];
        if has_spare {
            it.scene.follows(6, 2);
        }
        assert_eq!(it.handovers(12), []);
        let findings = it.poll().findings;
        let finding = findings.iter().find(|it| it.code.as_str() == "master.link");
        let expected = expected.map(|nth| {
            vec![Step::Replicate {
                node: id(nth),
                master: id(1),
            }]
        });
        assert_eq!(finding.map(|it| it.steps().to_vec()), expected);
    }
}

#[test]
fn a_master_behind_one_broken_link_is_not_dead() {
    let mut it = Supervisor::new();
    it.scene.observations.insert(address(1), unreachable());
    it.scene.others_report(1, |line| line.pong_unix_ms -= 1500);
    it.scene.view(4, |view| {
        let line = view.nodes.get_mut(&id(1)).unwrap();
        (line.pong_unix_ms, line.pinged_unix_ms) = (view.at_unix_ms - 9000, view.at_unix_ms - 8000);
    });
    assert_eq!(it.findings(), [("master.quiet".to_owned(), Severity::Warning)]);
}

#[test]
fn a_lagging_replica_behind_a_broken_link_is_barred_before_the_link_times_out() {
    for (unacknowledged_s, expected) in [(1, vec![]), (3, vec![id(4)])] {
        let mut it = Supervisor::new();
        it.record.state.lagging.insert(id(4));
        it.scene.view(1, |view| {
            view.replication.unacknowledged_s = [(address(4), unacknowledged_s)].into();
        });
        assert_eq!(urgent_bars(&it.record, &it.scene.observations), expected);
    }
}
