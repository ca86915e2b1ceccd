//! Changes of the ack set. A join is committed first; a removal waits until the member is disconnected and another has
//! the whole binlog.

use std::time::Duration;

use quorate_model::mariadb::{EmptyAckSet, ServerState, Task};
use quorate_model::{Change, Incarnation};

use super::scene::{PlanQueries, Scene, following, incarnation, node, serving};

/// `m3` is out of the ack set and follows.
fn two() -> Scene {
    let mut scene = Scene::open();
    scene.commit(Change::AckSetChanged {
        epoch: scene.state.epoch,
        ack_set: [(node("m2"), incarnation("m2"))].into(),
        evidence: Vec::new(),
    });
    scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
    scene
}

/// `m3` has been silent for longer than `replica_patience`; the primary still forwards its acknowledgements.
fn failing() -> Scene {
    let mut scene = Scene::open();
    scene.advance(1_200);
    scene.refresh_except(&["m3"]);
    scene
}

fn counted(scene: &Scene) -> Vec<String> {
    let plan = scene.plan();
    match plan.task("m1") {
        Some(Task::Serve { ack_set, .. }) => ack_set.iter().map(ToString::to_string).collect(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_replica_that_caught_up_joins_by_a_commit_first() {
    let mut scene = two();
    assert_eq!(counted(&scene), ["m2"]);
    let plan = scene.step();
    assert_eq!(plan.ack_set(), Some(vec!["m2", "m3"]));
    assert_eq!(counted(&scene), ["m2", "m3"]);
}

#[test]
fn a_replica_that_is_behind_waits() {
    let mut scene = two();
    scene.receive(serving("m1", 1, "0-1-400", &["m2"]));
    let plan = scene.plan();
    assert_eq!(plan.ack_set(), None);
    assert!(plan.waits_for("300 transactions are missing"));
}

#[test]
fn a_replica_of_another_primary_or_epoch_does_not_join() {
    for report in [following("m3", 0, "m1", "0-1-100"), following("m3", 1, "m2", "0-1-100")] {
        let mut scene = two();
        scene.receive(report);
        assert_eq!(scene.plan().ack_set(), None);
    }
}

#[test]
fn a_failed_member_leaves_once_it_is_disconnected_and_another_has_caught_up() {
    let mut scene = failing();
    let plan = scene.plan();
    assert_eq!(plan.ack_set(), None);
    assert!(plan.waits_for("m1 to stop accepting acknowledgements from m3"));
    assert_eq!(counted(&scene), ["m2"]);

    scene.receive(serving("m1", 1, "0-1-150", &["m2"]));
    let plan = scene.plan();
    assert_eq!(plan.ack_set(), None, "rows up to 150 may be on m3 only");
    assert!(plan.waits_for("everything up to 0-1-150"));

    scene.receive(following("m2", 1, "m1", "0-1-150"));
    let plan = scene.step();
    assert_eq!(plan.ack_set(), Some(vec!["m2"]));
}

#[test]
fn a_short_miss_is_tolerated() {
    let mut scene = Scene::open();
    scene.advance(900);
    scene.refresh_except(&["m3"]);
    assert_eq!(counted(&scene), ["m2", "m3"]);
    assert_eq!(scene.plan().ack_set(), None);
}

#[test]
fn the_last_healthy_member_never_leaves() {
    let mut scene = Scene::open();
    scene.advance(1_200);
    scene.refresh_except(&["m2", "m3"]);
    assert_eq!(counted(&scene), ["m2", "m3"]);
    let plan = scene.plan();
    assert_eq!(plan.ack_set(), None);
    assert!(plan.waits_for("the last one may hold the only copy"));
}

/// `m1` continues with unprotected commits, as the policy allows.
fn alone() -> Scene {
    let mut scene = Scene::open();
    scene.policy(|policy| policy.empty_ack_set = EmptyAckSet::Degrade);
    scene.advance(1_200);
    scene.refresh_except(&["m2", "m3"]);
    scene.receive(serving("m1", 1, "0-1-100", &["m3"]));
    let plan = scene.step();
    assert_eq!(plan.ack_set(), None, "m3 may still acknowledge");
    assert!(counted(&scene).is_empty());
    scene.receive(serving("m1", 1, "0-1-100", &[]));
    assert!(
        !scene.plan().orders[&node("m1")].unprotected,
        "not before it is committed"
    );
    assert_eq!(
        scene.step().ack_set(),
        Some(vec![]),
        "all at once: the last member's position would count as proof"
    );
    assert!(scene.plan().orders[&node("m1")].unprotected);
    scene
}

#[test]
fn commits_continue_unprotected_if_the_policy_allows() {
    let mut scene = alone();
    scene.advance(1_000);
    scene.refresh_except(&["m2", "m3"]);
    assert!(scene.plan().changes.is_empty());
}

#[test]
fn unprotected_writes_are_on_a_replica_before_it_joins() {
    let mut scene = alone();
    let lone = |scene: &Scene, position: &str, armed: bool| {
        let mut report = serving("m1", 1, position, &[]);
        report.order_index = scene.state.index;
        if let ServerState::Running { facts, .. } = &mut report.server {
            facts.semi_sync_primary_on = armed;
        }
        report
    };
    scene.receive(lone(&scene, "0-1-150", false));
    scene.receive(following("m2", 1, "m1", "0-1-140"));
    scene.advance(1_100);
    scene.receive(lone(&scene, "0-1-150", false));
    scene.receive(following("m2", 1, "m1", "0-1-150"));
    let plan = scene.step();
    assert!(
        matches!(plan.changes[..], [Change::Protection { on: true, .. }]),
        "{plan:#?}"
    );
    assert!(!scene.plan().orders[&node("m1")].unprotected);
    assert!(scene.plan().waits_for("m1 to wait for acknowledgements again"));

    scene.receive(lone(&scene, "0-1-160", true));
    assert_eq!(scene.plan().ack_set(), None, "ten rows are on m1 only");
    scene.receive(following("m2", 1, "m1", "0-1-160"));
    assert_eq!(scene.step().ack_set(), Some(vec!["m2"]));
    assert!(!scene.state.unprotected);
}

/// Guards against a cluster that can never fail over after losing two disks at once, although both nodes have caught up
/// again.
#[test]
fn members_that_all_lost_their_disks_rejoin_without_an_unprotected_commit() {
    let mut scene = Scene::open();
    for name in ["m2", "m3"] {
        let mut report = following(name, 1, "m1", "0-1-90");
        report.incarnation = Incarnation::new(format!("{name}-new"));
        scene.receive(report);
    }
    scene.advance(1_100);
    scene.refresh();
    for (passed, left) in [(vec!["m3"], vec!["m3"]), (vec![], vec![])] {
        scene.receive(serving("m1", 1, "0-1-100", &passed));
        assert_eq!(scene.step().ack_set(), Some(left));
        assert!(!scene.state.unprotected);
    }
    let mut last = serving("m1", 1, "0-1-100", &[]);
    last.order_index = scene.state.index;
    scene.receive(last);
    while !scene.plan().changes.is_empty() && scene.state.ack_set.is_empty() {
        let plan = scene.step();
        assert_eq!(plan.ack_set(), None, "ten rows are on m1 only");
    }
    scene.update_report("m2", |report| {
        let mut caught_up = following("m2", 1, "m1", "0-1-100");
        caught_up.incarnation = report.incarnation.clone();
        *report = caught_up;
    });
    assert_eq!(scene.step().ack_set(), Some(vec!["m2"]));
}

#[test]
fn commits_continue_if_a_replica_fails_again_before_it_joins() {
    let mut scene = alone();
    scene.receive(following("m2", 1, "m1", "0-1-100"));
    scene.advance(1_100);
    scene.receive(serving("m1", 1, "0-1-100", &[]));
    scene.receive(following("m2", 1, "m1", "0-1-100"));
    scene.step();
    assert!(!scene.state.unprotected);
    scene.advance(2_500);
    scene.receive(serving("m1", 1, "0-1-100", &[]));
    scene.step();
    assert!(scene.state.unprotected);
}

#[test]
fn a_stream_that_ended_counts_from_when_it_was_first_missed() {
    let mut scene = Scene::open();
    scene.streams_end(&["m3"]);
    scene.advance(900);
    scene.refresh();
    assert_eq!(counted(&scene), ["m2", "m3"]);
    scene.advance(200);
    scene.refresh();
    assert_eq!(counted(&scene), ["m2"]);
}

#[test]
fn after_opening_replicas_have_time_to_attach() {
    let mut scene = Scene::open();
    scene.observed.phase_since = scene.now;
    scene.streams_end(&["m2", "m3"]);
    scene.advance(500);
    scene.refresh();
    assert_eq!(counted(&scene), ["m2", "m3"]);
}

#[test]
fn a_member_that_lost_what_it_received_leaves() {
    let mut scene = Scene::open();
    scene.update_report("m3", |report| report.vouch = false);
    assert_eq!(counted(&scene), ["m2"]);
    scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
    assert_eq!(scene.step().ack_set(), Some(vec!["m2"]));
    let plan = scene.plan();
    assert!(plan.waits_for("its confirmation that it has lost nothing"));
}

#[test]
fn a_wiped_member_leaves_and_is_registered_afterwards() {
    let mut scene = Scene::open();
    let mut wiped = following("m3", 1, "m1", "0-1-100");
    wiped.incarnation = Incarnation::new("new");
    scene.receive(wiped);
    let plan = scene.plan();
    assert!(plan.changes.is_empty());
    assert!(plan.waits_for("m3 to leave the ack set"));
    scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
    assert_eq!(scene.step().ack_set(), Some(vec!["m2"]));
    let plan = scene.step();
    assert!(matches!(plan.changes.as_slice(), [Change::NodeRegistered { .. }]));
    assert_eq!(scene.step().ack_set(), Some(vec!["m2", "m3"]));
    assert_eq!(scene.state.ack_set.get(&node("m3")), Some(&Incarnation::new("new")));
}

#[test]
fn nothing_changes_in_a_pause() {
    let mut scene = failing();
    scene.commit(Change::Paused {
        why: "test".to_owned(),
        until: None,
    });
    assert_eq!(counted(&scene), ["m2", "m3"]);
    assert_eq!(scene.plan().ack_set(), None);
}

#[test]
fn a_change_computed_from_an_older_set_is_refused() {
    let mut scene = two();
    let stale = scene.plan();
    scene.commit(stale.changes[0].clone());
    let mut set = scene.state.ack_set.clone();
    set.remove(&node("m3"));
    set.remove(&node("m2"));
    let command = quorate_model::Command {
        cluster: "lab".into(),
        key: quorate_model::OperationId::new("late"),
        at: quorate_model::UnixMillis(0),
        by: "late".to_owned(),
        change: Change::AckSetChanged {
            epoch: scene.state.epoch,
            ack_set: set,
            evidence: Vec::new(),
        },
    };
    let reply = scene.state.apply(99, &command);
    assert!(matches!(reply, quorate_model::Reply::Refused { .. }));
    assert_eq!(scene.state.ack_set.len(), 2);
}

fn stream(scene: &mut Scene, name: &str, silence_ms: u64) {
    scene.update_report(name, |report| {
        report.source_silence = Some(Duration::from_millis(silence_ms));
    });
}

/// On a loaded machine, a member must not leave and join many times a second.
#[test]
fn a_member_with_an_intermittent_stream_does_not_flap() {
    let mut scene = Scene::open();
    for _ in 0..50 {
        scene.advance(30);
        scene.refresh();
        stream(&mut scene, "m3", 2_282);
        assert_eq!(counted(&scene), ["m2", "m3"], "one report is no silence");
        assert_eq!(scene.plan().ack_set(), None);
        scene.advance(30);
        stream(&mut scene, "m3", 10);
        assert_eq!(scene.plan().ack_set(), None);
    }
}

#[test]
fn a_member_whose_received_position_moves_is_not_silent() {
    let mut scene = Scene::open();
    for seq in 101..150 {
        scene.advance(100);
        scene.refresh();
        stream(&mut scene, "m3", 2_282);
        scene.facts("m3", |facts| facts.received = format!("0-1-{seq}").parse().unwrap());
        assert_eq!(counted(&scene), ["m2", "m3"]);
    }
}

#[test]
fn a_member_that_is_silent_in_several_reports_leaves_and_joins_once_it_is_steady() {
    let mut scene = Scene::open();
    for silence_ms in [700, 900, 1_100] {
        scene.advance(200);
        scene.refresh();
        stream(&mut scene, "m3", silence_ms);
    }
    assert_eq!(counted(&scene), ["m2"]);
    scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
    assert_eq!(scene.step().ack_set(), Some(vec!["m2"]));
    for _ in 0..9 {
        scene.advance(100);
        scene.refresh();
        stream(&mut scene, "m3", 10);
        let plan = scene.plan();
        assert_eq!(plan.ack_set(), None);
        assert!(plan.waits_for("to be steady"));
    }
    scene.advance(200);
    scene.refresh();
    stream(&mut scene, "m3", 10);
    assert_eq!(scene.step().ack_set(), Some(vec!["m2", "m3"]));
}

#[test]
fn without_a_healthy_member_joining_does_not_wait_for_a_steady_stream() {
    let mut scene = two();
    stream(&mut scene, "m3", 700);
    assert_eq!(scene.plan().ack_set(), None);
    scene.streams_end(&["m2"]);
    assert_eq!(scene.step().ack_set(), Some(vec!["m2", "m3"]));
}
