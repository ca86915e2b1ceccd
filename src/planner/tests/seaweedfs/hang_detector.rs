//! The hang detector: when a volume's fence begins and ends, and which volumes are allocated meanwhile.

use std::time::Duration;

use quorate_model::RepairVote;
use quorate_model::seaweedfs::{Disk, FenceProposal};
use quorate_planner::seaweedfs::{HangDetector, mark_full_disks, out_of_space, volumes_to_unfence};

use super::*;

fn at(seconds: u64) -> Moment {
    Moment::ZERO.after(Duration::from_secs(seconds))
}

fn cluster() -> Topology {
    let mut topology = servers(&[1, 2, 3], 5);
    put(&mut topology, 1, 10, &["1", "2"]);
    put(&mut topology, 2, 10, &["2", "3"]);
    topology
}

fn vote_against(server: &str) -> [RepairVote<FenceProposal>; 1] {
    let server = server.to_owned();
    [RepairVote {
        voter: "s2".into(),
        cluster: "store".to_owned(),
        steps: vec![FenceProposal { server }],
    }]
}

#[test]
fn a_fence_needs_two_pings_the_masters_and_another_supervisor() {
    let (mut detector, server_1, no_servers) = (
        HangDetector::default(),
        BTreeSet::from(["1".to_owned()]),
        BTreeSet::new(),
    );
    let fenced = |detector: &HangDetector| {
        detector
            .volumes_to_fence(&cluster(), at(1))
            .into_keys()
            .collect::<Vec<_>>()
    };
    assert!(detector.suspects().is_empty());
    detector.record_pings(server_1.clone(), &no_servers, at(0));
    assert_eq!(detector.suspects(), ["1"]);
    detector.record_pings(server_1.clone(), &no_servers, at(0));
    assert!(
        detector.count_votes(&vote_against("1"), 1).is_empty(),
        "the masters reach it"
    );
    detector.record_pings(server_1.clone(), &server_1, at(0));
    assert!(detector.count_votes(&[], 1).is_empty() && detector.count_votes(&vote_against("2"), 1).is_empty());
    assert!(fenced(&detector).is_empty());
    assert_eq!(detector.count_votes(&vote_against("1"), 1), ["1"]);
    // The other supervisor may die now.
    detector.record_pings(server_1.clone(), &no_servers, at(1));
    assert!(detector.count_votes(&[], 1).is_empty());
    assert_eq!(fenced(&detector), [1]);
    assert_eq!(
        (detector.lost(at(1)), detector.lost(at(2))),
        (no_servers.clone(), server_1)
    );
    detector.record_pings(no_servers.clone(), &no_servers, at(3));
    assert!(fenced(&detector).is_empty() && detector.lost(at(3)).is_empty());
}

#[test]
fn a_repaired_volume_is_released_after_ten_minutes() {
    let (mut detector, topology, marked) = (HangDetector::default(), cluster(), BTreeSet::from([1]));
    let copy = Step::Copy {
        volume: 1,
        from: "1".to_owned(),
        to: "2".to_owned(),
        size: 1,
    };
    detector.step_attempted(&copy, at(0));
    let released = |seconds| volumes_to_unfence(&topology, &marked, &detector.volumes_to_fence(&topology, at(seconds)));
    assert!(released(600).is_empty());
    assert_eq!(released(611), marked);
}

/// SeaweedFS takes up to a minute to notice a full disk, and uploads to that server fail meanwhile.
#[test]
fn a_server_with_a_full_disk_is_fenced_and_takes_no_writes() {
    let disks = BTreeMap::from([
        ("1".to_owned(), Disk::new(0, 1 << 30, 1)),
        ("2".to_owned(), Disk::new(15 << 20, 1 << 30, 1)),
    ]);
    let (mut detector, mut topology) = (HangDetector::default(), cluster());
    detector.set_exhausted(out_of_space(&disks));
    assert_eq!(
        detector
            .volumes_to_fence(&topology, at(0))
            .into_keys()
            .collect::<Vec<_>>(),
        [1]
    );
    assert!(mark_full_disks(&mut topology, &disks).is_some());
    assert!(!topology.takes_writes(1) && topology.takes_writes(2));
}

/// Whether volume 1 is fenced after server 1 was silent for `silent_s` and then down, and `then` are its holders.
fn is_fenced_after(silent_s: u64, then: &[&str]) -> bool {
    let second = |nth| Moment::ZERO.after(Duration::from_secs(nth));
    let held_by = |holders| {
        let mut topology = servers(&[1, 2, 3], 5);
        put(&mut topology, 1, 10, holders);
        topology
    };
    let (mut detector, server_1) = (HangDetector::default(), BTreeSet::from(["1".to_owned()]));
    detector.observe(&held_by(&["1", "2"]), second(0));
    detector.record_pings(server_1.clone(), &server_1, second(0));
    detector.record_pings(server_1.clone(), &server_1, second(silent_s));
    detector.record_pings(BTreeSet::new(), &BTreeSet::new(), second(9));
    detector.observe(&held_by(&["2"]), second(9));
    // An election of the masters.
    detector.observe(&held_by(&[]), second(20));
    detector.observe(&held_by(then), second(1000));
    detector.observe(&held_by(then), second(1500));
    assert!(detector.volumes_to_fence(&held_by(then), second(1700)).is_empty());
    detector.volumes_to_fence(&held_by(then), second(1600)).contains_key(&1)
}

#[test]
fn a_volume_is_fenced_after_a_hang_or_any_repair_but_not_after_a_restart() {
    assert!(is_fenced_after(8, &["1", "2"]));
    assert!(is_fenced_after(1, &["2", "3"]));
    assert!(!is_fenced_after(1, &["1", "2"]));
}

#[test]
fn a_volume_is_fenced_if_the_masters_dropped_a_running_server_over_a_bad_network() {
    // The masters lack server 1 from second 100 to 105.
    let fenced = |bad_network_at: u64| {
        let mut detector = HangDetector::default();
        for second in 0..200 {
            let mut topology = cluster();
            topology
                .servers
                .retain(|it, _| it != "1" || !(100..105).contains(&second));
            detector.observe(&topology, at(second));
            if second == bad_network_at {
                detector.record_bad_network();
            }
        }
        assert!(detector.volumes_to_fence(&cluster(), at(800)).is_empty());
        Vec::from_iter(detector.volumes_to_fence(&cluster(), at(700)).into_keys())
    };
    assert_eq!([102, 120].map(fenced), [[1], [1]]);
    assert!([50, 150].map(fenced).iter().all(Vec::is_empty));
}

/// Server 1 is fenced at second 0.
fn fenced() -> HangDetector {
    let (mut detector, server_1) = (HangDetector::default(), BTreeSet::from(["1".to_owned()]));
    detector.record_pings(server_1.clone(), &server_1, at(0));
    detector.count_votes(&vote_against("1"), 1);
    detector
}

fn allocated(detector: &mut HangDetector, topology: &Topology, policies: &Policies, second: u64) -> Vec<String> {
    let due = detector.allocate(topology, policies, at(second));
    due.iter().map(ToString::to_string).collect()
}

/// Otherwise uploads wait for seconds while the masters try to create a volume on the hung server.
#[test]
fn a_bucket_whose_other_volumes_were_just_repaired_gets_a_new_one() {
    let (mut detector, mut topology, none) = (fenced(), cluster(), Policies::new());
    assert!(allocated(&mut detector, &topology, &none, 0).is_empty());
    let (from, to) = ("2".to_owned(), "3".to_owned());
    detector.step_attempted(
        &Step::Copy {
            volume: 2,
            from,
            to,
            size: 1,
        },
        at(0),
    );
    assert_eq!(
        allocated(&mut detector, &topology, &none, 1),
        ["add a volume (010) to `b` at 2, 3"]
    );
    assert!(
        allocated(&mut detector, &topology, &none, 2).is_empty(),
        "no poll shows it yet"
    );
    assert_eq!(allocated(&mut detector, &topology, &none, 11).len(), 1, "it has failed");
    topology.servers.remove("1");
    assert!(
        allocated(&mut detector, &topology, &none, 30).is_empty(),
        "the masters have dropped it"
    );
}

#[test]
fn a_volume_with_fewer_copies_is_allocated_only_when_the_rule_is_lowered() {
    let (mut detector, mut topology) = (fenced(), servers(&[1, 2, 3], 5));
    put(&mut topology, 1, 20, &["1", "2", "3"]);
    assert!(allocated(&mut detector, &topology, &policy(3, 2), 1).is_empty());
    assert!(allocated(&mut detector, &topology, &policy(3, 3), 2).is_empty());
    assert_eq!(
        allocated(&mut detector, &topology, &policy(3, 2), 2),
        ["add a volume (010) to `b` at 2, 3"]
    );
}

#[test]
fn new_volumes_follow_their_placement_and_leave_slots_for_repairs() {
    let made = |racks: &[u8], free| {
        let mut topology = servers(racks, free);
        put(&mut topology, 1, 11, &["1", "4", "5"]);
        allocated(&mut fenced(), &topology, &Policies::new(), 0)
    };
    assert_eq!(made(&[1, 2, 3, 4, 4], 1), ["add a volume (011) to `b` at 4, 2, 5"]);
    assert!(made(&[1, 2, 3, 4, 5], 1).is_empty(), "no rack has two servers");
    let mut topology = servers(&[1, 2, 3], 1);
    put(&mut topology, 1, 10, &["1", "2"]);
    assert!(
        allocated(&mut fenced(), &topology, &Policies::new(), 0).is_empty(),
        "volume 1 needs a slot"
    );
}
