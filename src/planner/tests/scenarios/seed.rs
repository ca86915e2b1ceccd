//! A cluster that starts from an adopted data directory.

use quorate_model::mariadb::{AgentReport, Progress};
use quorate_model::{Cause, Epoch, Incarnation};

use super::scene::{PlanQueries, Scene, gated, node, revoked, set};

const SEED: &str = "0-70000-999999999999";
const OTHER_SEED: &str = "0-80000-999999999999";

fn in_new_directory(report: AgentReport, suffix: &str) -> AgentReport {
    AgentReport {
        incarnation: Incarnation::new(format!("{}-{suffix}", report.node)),
        ..report
    }
}

/// m2 was adopted; all nodes are registered.
fn adopted() -> Scene {
    let mut scene = Scene::forming();
    scene.receive(revoked("m2", 0, SEED));
    scene.step();
    scene
}

/// All nodes hold the seed, and epoch 1 has begun.
fn distributed() -> Scene {
    let mut scene = adopted();
    for name in ["m1", "m3"] {
        assert_eq!(scene.step().rebuilds(), Some(name));
        let plan = scene.plan();
        assert!(plan.copies(name).is_some() && plan.changes.is_empty(), "{plan:#?}");
        scene.receive(in_new_directory(revoked(name, 0, SEED), "copy"));
        assert_eq!(scene.step().begins(), None);
    }
    assert_eq!(scene.step().begins(), Some(&Cause::Bootstrap));
    scene
}

fn revoke(scene: &mut Scene, names: &[&str]) {
    for name in names {
        scene.update_report(name, |report| {
            report.promised = Epoch(1);
            report.progress = Progress::Revoked { epoch: Epoch(1) };
        });
    }
}

#[test]
fn the_first_epoch_begins_protected_once_all_nodes_hold_the_seed() {
    let mut scene = distributed();
    revoke(&mut scene, &["m1", "m2", "m3"]);
    let plan = scene.step();
    assert_eq!(plan.elects(), Some(&node("m1")));
    assert_eq!(plan.ack_set(), Some(vec!["m2", "m3"]));
    assert_eq!(scene.state.required, set(SEED));
    assert_eq!(scene.state.timeline.errant(&set(SEED)), []);
    assert_eq!(scene.state.timeline.errant(&set(OTHER_SEED)).len(), 1);
}

#[test]
fn empty_nodes_wait_while_the_seed_is_down_or_wiped() {
    let mut scene = adopted();
    scene.crash("m2");
    assert_eq!(scene.plan().changes, []);
    scene.receive(revoked("m2", 0, SEED));
    assert_eq!(scene.step().rebuilds(), Some("m1"));
    for name in ["m1", "m2"] {
        scene.receive(in_new_directory(gated(name), "wiped"));
    }
    scene.step();
    let plan = scene.plan();
    assert!(plan.changes.is_empty() && plan.waits_for("a running node with the adopted data"));
}

#[test]
fn nodes_that_are_wiped_before_the_first_election_are_not_elected() {
    let mut scene = distributed();
    scene.advance(2_100);
    scene.crash("m2");
    for name in ["m1", "m3"] {
        scene.receive(in_new_directory(gated(name), "wiped"));
    }
    revoke(&mut scene, &["m1", "m3"]);
    scene.step();
    assert_eq!(scene.plan().changes, []);
}

#[test]
fn two_seeds_need_an_operator() {
    let mut scene = adopted();
    scene.receive(revoked("m3", 0, OTHER_SEED));
    let plan = scene.plan();
    assert!(plan.changes.is_empty() && plan.waits_for("m2 and m3 hold separately adopted data"));
}

#[test]
fn a_seed_that_joins_a_running_cluster_is_not_rebuilt_automatically() {
    let mut scene = Scene::open();
    scene.receive(revoked("m3", 1, SEED));
    let plan = scene.plan();
    assert!(plan.rebuilds().is_none() && plan.waits_for("adopted after this cluster started"));
}
