//! Nodes that return from an old snapshot, and positions that decrease legitimately.

use quorate_model::mariadb::{NodeState, ObservedWatermarks, ServerState, StuckCode};
use quorate_model::{Cause, Change, Epoch, FORMAT};
use quorate_planner::{audit, loss_precheck};

use super::scene::{PlanQueries as _, Scene, following, incarnation, node, ready, revoked, serving, set};

fn begin(scene: &mut Scene) {
    scene.commit(Change::Begin {
        epoch: Epoch(2),
        cause: Cause::PrimarySilent,
        evidence: Vec::new(),
    });
}

/// Only `m2` has received 0-1-200, and the primary's machine is lost.
fn primary_lost() -> Scene {
    let mut scene = Scene::open();
    scene.receive(following("m2", 1, "m1", "0-1-200"));
    begin(&mut scene);
    scene.advance(12_000);
    scene.receive(revoked("m3", 2, "0-1-100"));
    scene
}

#[test]
fn a_member_below_its_watermark_blocks_the_failover_until_the_loss_is_accepted() {
    let mut scene = primary_lost();
    scene.receive(revoked("m2", 2, "0-1-50"));
    let plan = scene.plan();
    assert_eq!(plan.elects(), None);
    assert!(plan.waits_for("m2 had 0-1-200 and now has only 0-1-50"), "{plan:#?}");
    assert_eq!(plan.nodes[&node("m2")].stuck, Some(StuckCode::Rewound));
    let remedy = plan.blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(remedy.contains("rebuild m2 --accept-loss"), "{remedy}");

    let loss = loss_precheck(&scene.state, &scene.observed, scene.now, &node("m2")).unwrap();
    assert_eq!((loss.next_primary, loss.known_lost), (node("m3"), 100));
    for name in ["m1", "m2"] {
        scene.commit(Change::RebuildBegan {
            node: node(name),
            incarnation: incarnation(name),
            source: None,
            unprotected: true,
            accept_loss: true,
            why: "its data is gone".to_owned(),
        });
    }
    assert_eq!(scene.step().elects(), Some(&node("m3")));
    let stuck = scene.plan().nodes[&node("m2")].stuck;
    assert_eq!(stuck, None, "the watermark is errant now");
}

#[test]
fn no_epoch_begins_for_a_silent_primary_and_the_plan_says_why() {
    let mut scene = Scene::open();
    scene.receive(following("m2", 1, "m1", "0-1-200"));
    scene.receive(following("m2", 1, "m1", "0-1-50"));
    scene.streams_end(&["m2", "m3"]);
    scene.advance(12_000);
    scene.refresh_except(&["m1"]);
    scene.voter_reports_silence("m1", 12_000);
    let plan = scene.plan();
    assert_eq!(plan.begins(), None);
    assert!(plan.waits_for("m2 had 0-1-200"), "{plan:#?}");
    let remedy = plan.blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(remedy.starts_with("do not wait for m2"), "{remedy}");
}

#[test]
fn a_member_at_its_watermark_is_elected() {
    let mut scene = primary_lost();
    scene.receive(revoked("m2", 2, "0-1-200"));
    assert_eq!(scene.plan().elects(), Some(&node("m2")));
}

#[test]
fn a_committed_watermark_outlives_the_supervisors_and_the_audit_checks_it() {
    let mut scene = primary_lost();
    scene.state.format = FORMAT;
    let watermarks = scene.state.uncommitted_watermarks(&scene.observed.watermarks);
    scene.observed.watermarks = ObservedWatermarks::new();
    scene.receive(revoked("m2", 2, "0-1-50"));
    let unsafe_plan = scene.plan();
    assert!(unsafe_plan.elects().is_some());

    scene.commit(Change::WatermarksRaised { watermarks });
    assert_eq!(scene.plan().elects(), None);
    assert_ne!(audit(&unsafe_plan, &scene.state, &scene.observed, scene.now), []);
}

#[test]
fn an_old_primary_proves_nothing_with_less_than_a_member_received() {
    for (end, is_elected) in [("0-1-100", false), ("0-1-200", true)] {
        let mut scene = primary_lost();
        scene.receive(revoked("m1", 2, end));
        scene.update_report("m1", |report| report.final_binlog = Some(set(end)));
        let plan = scene.plan();
        assert_eq!(plan.elects().is_some(), is_elected, "{plan:#?}");
        assert_eq!(plan.waits_for("m1 had 0-1-200"), !is_elected);
    }
}

/// Recovery may truncate what was in the binlog only briefly, here 0-1-201 to 0-1-300.
#[test]
fn an_unprotected_primary_must_recover_what_it_had_committed() {
    for (recovered, is_elected) in [("0-1-150", false), ("0-1-200", true)] {
        let mut scene = Scene::open();
        scene.state.ack_set.clear();
        for position in ["0-1-200", "0-1-300"] {
            scene.advance(2_000);
            scene.receive(serving("m1", 1, position, &[]));
        }
        begin(&mut scene);
        scene.receive(revoked("m1", 2, recovered));
        scene.receive(revoked("m2", 2, "0-1-100"));
        assert_eq!(scene.plan().elects().is_some(), is_elected, "{recovered}");
    }
}

#[test]
fn a_crashed_primary_keeps_its_binlog_for_a_rewound_member() {
    let mut scene = primary_lost();
    scene.receive(revoked("m2", 2, "0-1-50"));
    scene.update_report("m1", |report| {
        report.server = ServerState::Down { exit: None };
        report.final_binlog = Some(set("0-1-203"));
    });
    let kept = scene.plan().orders[&node("m1")].keep_binlog_until.clone();
    assert_eq!(kept, Some(set("0-1-203")));
}

#[test]
fn a_rewound_replica_leaves_the_ack_set_until_it_has_caught_up() {
    let mut scene = Scene::open();
    scene.receive(following("m2", 1, "m1", "0-1-100"));
    scene.receive(following("m2", 1, "m1", "0-1-50"));
    scene.receive(serving("m1", 1, "0-1-100", &["m3"]));
    let plan = scene.step();
    assert_eq!(plan.nodes[&node("m2")].stuck, Some(StuckCode::Rewound));
    assert_eq!(plan.forecast.successor, None);
    assert_eq!(plan.ack_set(), Some(vec!["m3"]));
    assert_eq!(scene.plan().ack_set(), None);

    scene.receive(following("m2", 1, "m1", "0-1-100"));
    let plan = scene.plan();
    assert_eq!(plan.nodes[&node("m2")].state, NodeState::Healthy);
    assert_eq!(plan.ack_set(), Some(vec!["m2", "m3"]));
}

/// A replica may discard relay logs that the elected primary has.
#[test]
fn a_watermark_of_an_earlier_term_does_not_count() {
    let mut scene = Scene::elected();
    scene.receive(ready("m2", 2, "0-2-2000000000001", &["m3"]));
    scene.commit(Change::Open {
        epoch: Epoch(2),
        epoch_row: "0-2-2000000000001".parse().unwrap(),
        evidence: Vec::new(),
    });
    scene.receive(following("m3", 2, "m2", "0-1-50"));
    assert_eq!(scene.plan().nodes[&node("m3")].stuck, None);
}
