//! A pause defers every action, except reopening a primary that has recovered by itself.

use quorate_model::mariadb::{ExitKind, ExitReason, Progress, ServerState, Task};
use quorate_model::{Cause, Change, Epoch, Incarnation};

use super::scene::{PlanQueries, Scene, node, ready, revoked, set};

/// During a pause, the server of `m1` is killed, and its agent restarts it behind the boot gate.
fn restarted_in_pause() -> Scene {
    let mut scene = Scene::open();
    scene.commit(Change::Paused {
        why: "maintenance".to_owned(),
        until: None,
    });
    scene.crash("m1");
    assert_eq!(scene.plan().begins(), None, "its server is down");
    let mut returned = revoked("m1", 1, "0-1-100");
    returned.progress = Progress::Stuck {
        epoch: Epoch(1),
        why: "not ready under epoch 1: the server was restarted".into(),
    };
    scene.receive(returned);
    scene
}

fn stays_closed(scene: &Scene, phrase: &str) {
    let plan = scene.plan();
    assert_eq!(plan.begins(), None);
    assert!(plan.waits_for(phrase), "{:#?}", plan.held_back);
}

/// The primary must not stay closed until an operator resumes.
#[test]
fn a_primary_that_comes_back_in_a_pause_opens_again() {
    let mut scene = restarted_in_pause();
    assert_eq!(scene.step().begins(), Some(&Cause::PrimaryDown));
    for name in ["m2", "m3"] {
        scene.receive(revoked(name, 2, "0-1-100"));
    }
    assert_eq!(scene.plan().elects(), None, "no other node is elected during a pause");
    scene.receive(revoked("m1", 2, "0-1-100"));
    assert_eq!(scene.step().elects(), Some(&node("m1")));
    assert!(matches!(scene.plan().task("m1"), Some(Task::Promote { .. })));
    scene.receive(ready("m1", 2, "0-1-2000000000001", &["m2", "m3"]));
    assert!(scene.step().opens());
}

#[test]
fn once_the_pause_is_over_any_node_may_take_over() {
    let mut scene = restarted_in_pause();
    scene.step();
    for name in ["m2", "m3"] {
        scene.receive(revoked(name, 2, "0-1-100"));
    }
    assert!(scene.plan().waits_for("resume"));
    scene.commit(Change::Resumed { why: "done".to_owned() });
    assert_eq!(scene.plan().elects(), Some(&node("m2")));
}

#[test]
fn a_manually_stopped_primary_stays_closed_in_a_pause() {
    for shut_down in [true, false] {
        let mut scene = Scene::open();
        scene.commit(Change::Paused {
            why: "maintenance".to_owned(),
            until: None,
        });
        scene.update_report("m1", |report| report.wants_handover = !shut_down);
        scene.update_report("m1", |report| {
            report.wants_handover = false;
            report.progress = Progress::Idle;
            report.server = ServerState::Down {
                exit: Some(if shut_down {
                    ExitReason::new(ExitKind::Shutdown, "shut down")
                } else {
                    "killed by signal 9".into()
                }),
            };
        });
        scene.receive(revoked("m1", 1, "0-1-100"));
        stays_closed(&scene, "stopped on purpose");
    }
}

#[test]
fn a_primary_that_lacks_transactions_stays_closed_in_a_pause() {
    let mut scene = restarted_in_pause();
    scene.facts("m3", |facts| facts.received = set("0-1-101"));
    stays_closed(&scene, "m3 has received more");
    let mut scene = restarted_in_pause();
    scene.advance(3_000);
    scene.refresh_except(&["m3"]);
    stays_closed(&scene, "m3 may have received more");
    let mut scene = restarted_in_pause();
    scene.update_report("m1", |report| report.incarnation = Incarnation::new("new"));
    stays_closed(&scene, "another data directory");
}

/// A pause must not be reported as deferring an ack set change when none is due.
#[test]
fn a_pause_holds_nothing_back_while_all_is_well() {
    let mut scene = Scene::open();
    scene.commit(Change::Paused {
        why: "maintenance".to_owned(),
        until: None,
    });
    assert_eq!(scene.plan().held_back, []);
    scene.crash("m2");
    assert!(scene.plan().waits_for("paused"));
}
