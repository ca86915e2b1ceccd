//! A switchover that fails: the old primary reopens under the new epoch, or dies during it.

use quorate_model::Epoch;
use quorate_model::mariadb::{Progress, ProxyState, Task};

use super::scene::{PlanQueries, Scene, following, node, ready, revoked, set};

fn frozen(scene: &mut Scene, position: &str) {
    let position = set(position);
    scene.update_report("m1", |report| {
        report.promised = Epoch(2);
        report.fenced = Epoch(2);
        report.progress = Progress::Frozen {
            epoch: Epoch(2),
            position,
        };
    });
}

#[test]
fn a_handover_aborts_if_no_replica_catches_up_in_time() {
    let mut scene = Scene::handing_over();
    scene.advance(300);
    frozen(&mut scene, "0-1-130");
    assert_eq!(scene.plan().elects(), None);
    scene.advance(301);
    let plan = scene.step();
    assert_eq!(plan.elects(), Some(&node("m1")));
    assert!(plan.orders.is_empty(), "neither frozen again nor killed");
    assert_eq!(
        scene.state.ack_set.len(),
        2,
        "no replica was revoked: both may still acknowledge"
    );
    assert_eq!(scene.state.epoch, Epoch(2));
    assert_eq!(scene.state.required, set("0-1-130"), "a restart in between would show");

    let plan = scene.plan();
    assert!(matches!(plan.task("m1"), Some(Task::Promote { .. })));
    scene.receive(ready("m1", 2, "0-1-131", &["m2", "m3"]));
    assert!(scene.plan().opens(), "it is its own read fence");
}

fn stuck(scene: &mut Scene) {
    scene.update_report("m1", |report| {
        report.promised = Epoch(2);
        report.proxy_state = ProxyState::Replicas { epoch: Epoch(1) };
        report.progress = Progress::Stuck {
            epoch: Epoch(2),
            why: "a long transaction".into(),
        };
    });
    scene.facts("m1", |facts| facts.binlog_pos = set("0-1-120"));
}

#[test]
fn commits_that_cannot_be_frozen_abort_once_a_replica_holds_what_was_written() {
    let mut scene = Scene::handing_over();
    scene.advance(500);
    stuck(&mut scene);
    let plan = scene.plan();
    assert_eq!(
        plan.elects(),
        None,
        "101..120 are on m1 only; requiring them could block every candidate"
    );
    assert!(plan.orders.is_empty());
    assert!(plan.waits_for("everything that the old primary wrote"));
    scene.receive(following("m3", 1, "m1", "0-1-120"));
    let plan = scene.step();
    assert_eq!(plan.elects(), Some(&node("m1")));
    assert!(
        plan.reasons
            .iter()
            .any(|reason| reason.because.contains("a long transaction"))
    );
    assert_eq!(scene.state.required, set("0-1-120"));
}

#[test]
fn an_old_primary_that_neither_freezes_nor_can_be_bounded_is_killed() {
    let mut scene = Scene::handing_over();
    scene.advance(1_601);
    stuck(&mut scene);
    scene.receive(following("m3", 1, "m1", "0-1-100"));
    let plan = scene.plan();
    assert_eq!(plan.elects(), None);
    assert_eq!(plan.task("m1"), Some(&Task::Revoke));
}

#[test]
fn a_primary_that_does_not_answer_the_freeze_is_not_reopened_in_place() {
    let mut scene = Scene::handing_over();
    scene.advance(700);
    scene.refresh();
    let plan = scene.plan();
    assert_eq!(plan.elects(), None, "its clients may still write: nothing bounds that");
    assert!(matches!(plan.task("m1"), Some(Task::Freeze { .. })));
}

#[test]
fn a_late_successor_is_better_than_an_abort() {
    let mut scene = Scene::handing_over();
    scene.advance(650);
    scene.refresh();
    frozen(&mut scene, "0-1-130");
    scene.receive(following("m2", 1, "m1", "0-1-130"));
    assert_eq!(scene.plan().elects(), Some(&node("m2")));
}

#[test]
fn the_old_primary_dies_while_frozen() {
    let mut scene = Scene::handing_over();
    frozen(&mut scene, "0-1-130");
    scene.crash("m1");
    let plan = scene.plan();
    for name in ["m1", "m2", "m3"] {
        assert_eq!(plan.task(name), Some(&Task::Revoke), "an ordinary failover now");
    }
    scene.receive(revoked("m2", 2, "0-1-130"));
    scene.receive(revoked("m3", 2, "0-1-130"));
    assert_eq!(scene.plan().elects(), Some(&node("m2")));
}

#[test]
fn a_restarted_old_primary_is_never_opened_in_place() {
    let mut scene = Scene::handing_over();
    scene.receive(revoked("m1", 2, "0-1-100"));
    scene.advance(601);
    scene.refresh();
    let plan = scene.plan();
    assert_eq!(plan.elects(), None, "it may have lost acknowledged rows at its restart");
    assert_eq!(plan.task("m2"), Some(&Task::Revoke));
}

#[test]
fn a_silent_old_primary_turns_it_into_a_failover() {
    let mut scene = Scene::handing_over();
    scene.advance(700);
    scene.refresh_except(&["m1"]);
    let plan = scene.plan();
    assert_eq!(plan.elects(), None);
    assert_eq!(plan.task("m1"), Some(&Task::Revoke));
}

#[test]
fn after_an_abort_a_failover_still_needs_every_possible_acknowledger() {
    let mut scene = Scene::handing_over();
    frozen(&mut scene, "0-1-130");
    scene.advance(601);
    scene.refresh();
    scene.step();
    scene.crash("m1");
    scene.step();
    assert_eq!(scene.state.epoch, Epoch(3));
    scene.receive(revoked("m2", 3, "0-1-130"));
    assert_eq!(scene.plan().elects(), None);
    scene.receive(revoked("m3", 3, "0-1-125"));
    assert_eq!(scene.plan().elects(), Some(&node("m2")));
}
