//! What is done in a pause: nothing, but that a primary which comes back by itself opens again.

use quorate_model::mariadb::{ExitKind, ExitReason, Progress, ServerState, Task};
use quorate_model::{Cause, Change, Epoch, Incarnation};

use super::scene::{Ask, Scene, node, ready, revoked, set};

/// Paused; then the server of `m1` was killed, and its agent started it again behind the gate.
fn back() -> Scene {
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

fn stays_closed(scene: &Scene, words: &str) {
    let plan = scene.plan();
    assert_eq!(plan.begins(), None);
    assert!(plan.waits_for(words), "{:#?}", plan.held_back);
}

/// The primary must not stay closed until an operator resumes.
#[test]
fn a_primary_that_comes_back_in_a_pause_opens_again() {
    let mut scene = back();
    assert_eq!(scene.step().begins(), Some(&Cause::PrimaryDown));
    for name in ["m2", "m3"] {
        scene.receive(revoked(name, 2, "0-1-100"));
    }
    assert_eq!(scene.plan().elects(), None, "in a pause nobody takes over from it");
    scene.receive(revoked("m1", 2, "0-1-100"));
    assert_eq!(scene.step().elects(), Some(&node("m1")));
    assert!(matches!(scene.plan().task("m1"), Some(Task::Promote { .. })));
    scene.receive(ready("m1", 2, "0-1-2000000000001", &["m2", "m3"]));
    assert!(scene.step().opens());
}

#[test]
fn once_the_pause_is_over_any_node_may_take_over() {
    let mut scene = back();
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
        scene.again("m1", |report| report.wants_handover = !shut_down);
        scene.again("m1", |report| {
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
    let mut scene = back();
    scene.facts("m3", |facts| facts.received = set("0-1-101"));
    stays_closed(&scene, "m3 has received more");
    let mut scene = back();
    scene.pass(3_000);
    scene.refresh_except(&["m3"]);
    stays_closed(&scene, "m3 may have received more");
    let mut scene = back();
    scene.again("m1", |report| report.incarnation = Incarnation::new("new"));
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
