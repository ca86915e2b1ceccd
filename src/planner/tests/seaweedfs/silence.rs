//! When a fence begins and ends.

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

fn misses(server: &str) -> [RepairVote<FenceProposal>; 1] {
    let server = server.to_owned();
    [RepairVote {
        voter: "s2".into(),
        cluster: "store".to_owned(),
        steps: vec![FenceProposal { server }],
    }]
}

#[test]
fn a_fence_needs_two_pings_the_masters_and_another_supervisor() {
    let (mut silence, first, nobody) = (
        HangDetector::default(),
        BTreeSet::from(["1".to_owned()]),
        BTreeSet::new(),
    );
    let fenced = |silence: &HangDetector| {
        silence
            .volumes_to_fence(&cluster(), at(1))
            .into_keys()
            .collect::<Vec<_>>()
    };
    assert!(silence.suspects().is_empty());
    silence.record_pings(first.clone(), &nobody, at(0));
    assert_eq!(silence.suspects(), ["1"]);
    silence.record_pings(first.clone(), &nobody, at(0));
    assert!(silence.count_votes(&misses("1"), 1).is_empty(), "the masters reach it");
    silence.record_pings(first.clone(), &first, at(0));
    assert!(silence.count_votes(&[], 1).is_empty() && silence.count_votes(&misses("2"), 1).is_empty());
    assert!(fenced(&silence).is_empty());
    assert_eq!(silence.count_votes(&misses("1"), 1), ["1"]);
    // The other supervisor may die now.
    silence.record_pings(first.clone(), &nobody, at(1));
    assert!(silence.count_votes(&[], 1).is_empty());
    assert_eq!(fenced(&silence), [1]);
    assert_eq!((silence.lost(at(1)), silence.lost(at(2))), (nobody.clone(), first));
    silence.record_pings(nobody.clone(), &nobody, at(3));
    assert!(fenced(&silence).is_empty() && silence.lost(at(3)).is_empty());
}

#[test]
fn a_repaired_volume_is_released_after_ten_minutes() {
    let (mut silence, topology, marked) = (HangDetector::default(), cluster(), BTreeSet::from([1]));
    let copy = Step::Copy {
        volume: 1,
        from: "1".to_owned(),
        to: "2".to_owned(),
        size: 1,
    };
    silence.step_attempted(&copy, at(0));
    let released = |seconds| volumes_to_unfence(&topology, &marked, &silence.volumes_to_fence(&topology, at(seconds)));
    assert!(released(600).is_empty());
    assert_eq!(released(611), marked);
}

/// Uploads failed there for up to a minute, until SeaweedFS noticed it by itself.
#[test]
fn a_server_with_a_full_disk_is_fenced_and_rules_do_without_it() {
    let room = BTreeMap::from([
        ("1".to_owned(), Disk::new(0, 1 << 30, 1)),
        ("2".to_owned(), Disk::new(15 << 20, 1 << 30, 1)),
    ]);
    let (mut silence, mut topology) = (HangDetector::default(), cluster());
    silence.set_exhausted(out_of_space(&room));
    assert_eq!(
        silence
            .volumes_to_fence(&topology, at(0))
            .into_keys()
            .collect::<Vec<_>>(),
        [1]
    );
    assert!(mark_full_disks(&mut topology, &room).is_some());
    assert!(!topology.takes_writes(1) && topology.takes_writes(2));
}

/// Whether volume 1 is withheld after server 1 was silent for `silent_s`, then away, and the volume is at `then`.
fn is_withheld_after(silent_s: u64, then: &[&str]) -> bool {
    let second = |nth| Moment::ZERO.after(Duration::from_secs(nth));
    let held_by = |holders| {
        let mut topology = servers(&[1, 2, 3], 5);
        put(&mut topology, 1, 10, holders);
        topology
    };
    let (mut silence, first) = (HangDetector::default(), BTreeSet::from(["1".to_owned()]));
    silence.observe(&held_by(&["1", "2"]), second(0));
    silence.record_pings(first.clone(), &first, second(0));
    silence.record_pings(first.clone(), &first, second(silent_s));
    silence.record_pings(BTreeSet::new(), &BTreeSet::new(), second(9));
    silence.observe(&held_by(&["2"]), second(9));
    // An election of the masters.
    silence.observe(&held_by(&[]), second(20));
    silence.observe(&held_by(then), second(1000));
    silence.observe(&held_by(then), second(1500));
    assert!(silence.volumes_to_fence(&held_by(then), second(1700)).is_empty());
    silence.volumes_to_fence(&held_by(then), second(1600)).contains_key(&1)
}

#[test]
fn a_volume_is_withheld_after_a_hang_or_any_repair_but_not_after_a_restart() {
    assert!(is_withheld_after(8, &["1", "2"]));
    assert!(is_withheld_after(1, &["2", "3"]));
    assert!(!is_withheld_after(1, &["1", "2"]));
}

/// Server 1 is fenced at second 0.
fn fenced() -> HangDetector {
    let (mut silence, first) = (HangDetector::default(), BTreeSet::from(["1".to_owned()]));
    silence.record_pings(first.clone(), &first, at(0));
    silence.count_votes(&misses("1"), 1);
    silence
}

fn allocated(silence: &mut HangDetector, topology: &Topology, policies: &Policies, second: u64) -> Vec<String> {
    let due = silence.allocate(topology, policies, at(second));
    due.iter().map(ToString::to_string).collect()
}

/// Uploads waited for 8 s, while the masters tried to make a volume at the server that hung.
#[test]
fn a_bucket_whose_other_volumes_were_just_repaired_gets_a_new_one() {
    let (mut silence, mut topology, none) = (fenced(), cluster(), Policies::new());
    assert!(allocated(&mut silence, &topology, &none, 0).is_empty());
    let (from, to) = ("2".to_owned(), "3".to_owned());
    silence.step_attempted(
        &Step::Copy {
            volume: 2,
            from,
            to,
            size: 1,
        },
        at(0),
    );
    assert_eq!(
        allocated(&mut silence, &topology, &none, 1),
        ["add a volume (010) to `b` at 2, 3"]
    );
    assert!(
        allocated(&mut silence, &topology, &none, 2).is_empty(),
        "no look shows it yet"
    );
    assert_eq!(allocated(&mut silence, &topology, &none, 11).len(), 1, "it has failed");
    topology.servers.remove("1");
    assert!(
        allocated(&mut silence, &topology, &none, 30).is_empty(),
        "the masters have dropped it"
    );
}

#[test]
fn a_volume_with_fewer_copies_is_made_only_when_the_rule_goes_down() {
    let (mut silence, mut topology) = (fenced(), servers(&[1, 2, 3], 5));
    put(&mut topology, 1, 20, &["1", "2", "3"]);
    assert!(allocated(&mut silence, &topology, &policy(3, 2), 1).is_empty());
    assert!(allocated(&mut silence, &topology, &policy(3, 3), 2).is_empty());
    assert_eq!(
        allocated(&mut silence, &topology, &policy(3, 2), 2),
        ["add a volume (010) to `b` at 2, 3"]
    );
}

#[test]
fn new_volumes_stand_as_they_should_and_leave_slots_for_repairs() {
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
