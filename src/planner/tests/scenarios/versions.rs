//! Nodes with different major versions of MariaDB, as while a tier is upgraded.

use quorate_model::mariadb::{NodeState, ServerVersion, Task};
use quorate_model::{Cause, Epoch};
use quorate_planner::{rebuild_precheck, switchover_precheck};

use super::scene::{PlanQueries, Scene, following, node, ready, revoked, serving, set};

const OLD: ServerVersion = ServerVersion::new(10, 11, 19);
const NEW: ServerVersion = ServerVersion::new(11, 8, 9);

/// These run the new version, the others the old one.
fn upgraded(scene: &mut Scene, names: &[&str]) {
    for name in ["m1", "m2", "m3"] {
        let version = if names.contains(&name) { NEW } else { OLD };
        scene.update_report(name, |report| report.version = Some(version));
    }
}

fn harmless(scene: &mut Scene, name: &str, epoch: u64) {
    scene.update_report(name, |report| {
        report.promised = Epoch(epoch);
        report.fenced = Epoch(epoch);
    });
}

/// `m1` is dead, and only `m2` has the last acknowledged write. It is elected although its server is newer than that of
/// `m3`.
fn newer_node_elected() -> Scene {
    let mut scene = Scene::failed_over();
    scene.receive(revoked("m2", 2, "0-1-101"));
    scene.receive(revoked("m3", 2, "0-1-100"));
    upgraded(&mut scene, &["m2"]);
    let plan = scene.step();
    assert_eq!(plan.elects(), Some(&node("m2")));
    assert_eq!(plan.ack_set(), Some(vec!["m3"]), "no other node could acknowledge");
    scene
}

#[test]
fn the_older_node_is_elected_as_long_as_it_is_eligible() {
    let mut scene = Scene::failed_over();
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.receive(revoked("m3", 2, "0-1-100"));
    upgraded(&mut scene, &["m2"]);
    assert_eq!(scene.plan().elects(), Some(&node("m3")));
    scene.crash("m3");
    scene.receive(revoked("m1", 2, "0-1-100"));
    upgraded(&mut scene, &["m2"]);
    assert_ne!(scene.plan().elects(), Some(&node("m3")));
}

#[test]
fn an_older_one_waits_for_its_upgrade_while_others_can_acknowledge() {
    let mut scene = Scene::elected();
    upgraded(&mut scene, &["m2", "m3"]);
    scene.receive(revoked("m1", 2, "0-1-100"));
    upgraded(&mut scene, &["m2", "m3"]);
    let plan = scene.plan();
    assert_eq!(plan.task("m1"), Some(&Task::Revoke));
    assert!(matches!(plan.task("m3"), Some(Task::Follow { .. })));
    assert!(plan.waits_for("m1 runs MariaDB 10.11"), "{plan:#?}");
    let verdict = &plan.nodes[&node("m1")];
    assert_eq!(verdict.state, NodeState::Joining);
    assert!(verdict.note.ends_with("upgrade m1"), "{verdict:?}");
    upgraded(&mut scene, &["m1", "m2", "m3"]);
    assert!(matches!(scene.plan().task("m1"), Some(Task::Follow { .. })));
}

#[test]
fn no_acknowledged_write_is_lost_for_an_older_version_and_the_role_returns_to_it() {
    let mut scene = newer_node_elected();
    assert!(matches!(scene.plan().task("m3"), Some(Task::Follow { .. })));
    scene.receive(ready("m2", 2, "0-2-102", &["m3"]));
    harmless(&mut scene, "m1", 2);
    scene.receive(following("m3", 2, "m2", "0-2-102"));
    upgraded(&mut scene, &["m2"]);
    assert!(scene.step().opens());
    scene.receive(serving("m2", 2, "0-2-102", &["m3"]));
    upgraded(&mut scene, &["m2"]);
    let plan = scene.step();
    let back = Cause::Switchover {
        target: Some(node("m3")),
        why: "the server of m3 is older".to_owned(),
    };
    assert_eq!(plan.begins(), Some(&back), "{plan:#?}");
}

#[test]
fn a_primary_chosen_by_switchover_keeps_the_role() {
    let mut scene = Scene::open();
    upgraded(&mut scene, &["m1"]);
    scene.state.operation.as_mut().unwrap().cause = Cause::Switchover {
        target: None,
        why: "upgrade".to_owned(),
    };
    assert_eq!(scene.plan().begins(), None);
}

#[test]
fn a_handover_goes_to_the_older_one_and_never_leaves_all_replicas_behind() {
    let mut scene = Scene::open();
    let check = |scene: &Scene, target: Option<&str>| {
        switchover_precheck(&scene.state, &scene.observed, scene.now, target.map(node).as_ref())
    };
    upgraded(&mut scene, &["m2"]);
    assert_eq!(check(&scene, None), Ok(node("m3")));
    let refused = check(&scene, Some("m2")).unwrap_err();
    assert!(refused.why.contains("upgrade m3"), "{refused:?}");
    upgraded(&mut scene, &["m2", "m3"]);
    assert_eq!(
        check(&scene, None),
        Ok(node("m2")),
        "both replicas are upgraded: the primary's turn"
    );
}

#[test]
fn data_are_copied_within_a_major_version_only() {
    let mut scene = Scene::open();
    upgraded(&mut scene, &["m2"]);
    let check = |scene: &Scene, name: &str| {
        rebuild_precheck(&scene.state, &scene.observed, scene.now, &node(name), None, false)
    };
    assert_eq!(check(&scene, "m3"), Ok(node("m1")));
    let refused = check(&scene, "m2").unwrap_err();
    assert!(refused.why.contains("same major version"), "{refused:?}");
    scene.update_report("m3", |report| report.version = Some(ServerVersion::new(10, 11, 9)));
    assert_eq!(
        check(&scene, "m3"),
        Ok(node("m1")),
        "another release of it is no other version"
    );
}

#[test]
fn agents_that_report_no_version_are_treated_as_before() {
    let mut scene = Scene::open();
    scene.update_report("m2", |report| report.version = Some(NEW));
    scene.facts("m1", |facts| facts.binlog_pos = set("0-1-101"));
    let plan = scene.plan();
    assert!(matches!(plan.task("m2"), Some(Task::Follow { .. })));
    assert_eq!(plan.begins(), None);
}
