//! Maintenance mode for one node.

use quorate_model::mariadb::{EmptyAckSet, PLANNER, Plan, Progress, ReplicationError};
use quorate_model::{Cause, Change, Epoch};
use quorate_planner::{audit, maintenance_precheck, rebuild_precheck, switchover_precheck};

use super::scene::{PlanQueries, Scene, following, node, revoked, serving, set, spec};

fn open() -> Scene {
    let mut scene = Scene::open();
    scene.state.format = 3;
    scene
}

fn check(scene: &Scene, name: &str, on: bool) -> Result<String, String> {
    maintenance_precheck(&scene.state, &scene.observed, scene.now, &node(name), on)
        .map(|lines| lines.join("; "))
        .map_err(|refused| refused.why)
}

fn maintain(scene: &mut Scene, name: &str, on: bool) {
    check(scene, name, on).unwrap();
    scene.commit(Change::Maintenance {
        node: node(name),
        on,
        why: "kernel update".to_owned(),
    });
}

fn in_maintenance(name: &str) -> Scene {
    let mut scene = open();
    maintain(&mut scene, name, true);
    scene
}

fn readers(scene: &Scene) -> Vec<String> {
    let table = scene.plan().routes.unwrap();
    table.readable.iter().map(|it| it.node.to_string()).collect()
}

fn freeze(scene: &mut Scene, position: &str) {
    scene.update_report("m1", |report| {
        (report.promised, report.fenced) = (Epoch(2), Epoch(2));
        report.progress = Progress::Frozen {
            epoch: Epoch(2),
            position: set(position),
        };
    });
}

/// Opens epoch 2 on the elected node, with both replicas caught up.
fn reopen(scene: &mut Scene, primary: &str, barrier: &str, replicas: [&str; 2]) {
    scene.commit(Change::Open {
        epoch: Epoch(2),
        epoch_row: barrier.parse().unwrap(),
        evidence: Vec::new(),
    });
    scene.receive(serving(primary, 2, barrier, &replicas));
    for name in replicas {
        scene.receive(following(name, 2, primary, barrier));
    }
}

fn break_replication(scene: &mut Scene) {
    scene.facts("m2", |facts| {
        facts.applier_running = false;
        facts.replication_error = Some(ReplicationError::new(1146, "Table 'app.t' doesn't exist"));
        facts.applied = set("0-1-90");
    });
    scene.advance(11_000);
    scene.refresh();
}

/// The audit must reject `plan`, which was made without maintenance, once `m2` is in maintenance.
fn assert_rejected(scene: &Scene, plan: &Plan) {
    let mut state = scene.state.clone();
    state.maintenance = in_maintenance("m2").state.maintenance;
    let violations = audit(plan, &state, &scene.observed, scene.now);
    assert_eq!(
        violations.iter().map(|it| it.invariant.to_string()).collect::<Vec<_>>(),
        ["I19"]
    );
}

#[test]
fn a_replica_serves_no_reads_and_keeps_acknowledging() {
    let mut scene = in_maintenance("m2");
    assert_eq!(readers(&scene), ["m3"]);
    assert!(scene.plan().changes.is_empty());
    assert!(scene.state.is_out_of_service(&node("m2")));
    maintain(&mut scene, "m2", false);
    assert_eq!(readers(&scene), ["m2", "m3"]);
    assert_rejected(&scene, &scene.plan());
}

#[test]
fn a_primary_is_switched_away() {
    assert!(check(&open(), "m1", true).unwrap().contains("from m1 to m2"));
    let mut scene = in_maintenance("m1");
    assert!(!scene.state.is_out_of_service(&node("m1")));
    assert!(matches!(scene.step().begins(), Some(Cause::Switchover { .. })));
    freeze(&mut scene, "0-1-100");
    assert_eq!(scene.step().elects(), Some(&node("m2")));
    reopen(&mut scene, "m2", "0-2-101", ["m1", "m3"]);
    assert_eq!(readers(&scene), ["m3"]);
    assert_eq!(scene.plan().begins(), None);
}

#[test]
fn an_aborted_switchover_is_retried_after_a_delay() {
    let mut scene = in_maintenance("m1");
    scene.step();
    freeze(&mut scene, "0-1-130");
    scene.advance(700);
    scene.refresh();
    assert_eq!(scene.step().elects(), Some(&node("m1")));
    reopen(&mut scene, "m1", "0-1-131", ["m2", "m3"]);
    assert!(scene.plan().waits_for("retry delay"));
    scene.advance(60_000);
    scene.refresh();
    assert!(matches!(scene.plan().begins(), Some(Cause::Switchover { .. })));
}

#[test]
fn it_is_refused_if_writes_would_stop() {
    let mut crashed = open();
    crashed.crash("m3");
    assert!(check(&crashed, "m3", true).is_ok());
    for mut scene in [crashed, in_maintenance("m3")] {
        for name in ["m1", "m2"] {
            assert!(check(&scene, name, true).unwrap_err().contains("would stop writes"));
        }
        scene.policy(|policy| policy.empty_ack_set = EmptyAckSet::Degrade);
        assert!(check(&scene, "m2", true).unwrap().contains("one copy"));
    }
    assert!(check(&in_maintenance("m1"), "m2", true).is_err());
}

#[test]
fn invalid_requests_are_refused() {
    assert!(check(&Scene::open(), "m2", true).unwrap_err().contains("format 3"));
    let mut scene = in_maintenance("m2");
    assert!(check(&scene, "m9", true).unwrap_err().contains("not declared"));
    assert!(check(&scene, "m2", true).unwrap_err().contains("already"));
    assert!(check(&scene, "m3", false).unwrap_err().contains("not in maintenance"));
    scene.crash("m1");
    assert!(check(&scene, "m3", true).unwrap_err().contains("no primary"));
    assert!(check(&scene, "m2", false).is_ok());
}

#[test]
fn a_pause_prevents_the_switchover() {
    let mut scene = in_maintenance("m1");
    scene.commit(Change::Paused {
        why: "test".to_owned(),
        until: None,
    });
    assert_eq!(scene.plan().begins(), None);
    maintain(&mut scene, "m1", false);
    assert!(check(&scene, "m1", true).unwrap_err().contains("paused"));
}

#[test]
fn a_switchover_never_promotes_it() {
    let mut scene = in_maintenance("m2");
    assert!(switchover_precheck(&scene.state, &scene.observed, scene.now, Some(&node("m2"))).is_err());
    assert_eq!(
        switchover_precheck(&scene.state, &scene.observed, scene.now, None),
        Ok(node("m3"))
    );
    scene.switchover(None);
    freeze(&mut scene, "0-1-130");
    scene.receive(following("m2", 1, "m1", "0-1-130"));
    assert_eq!(scene.plan().elects(), None);
    scene.receive(following("m3", 1, "m1", "0-1-130"));
    assert_eq!(scene.plan().elects(), Some(&node("m3")));
}

#[test]
fn a_failover_promotes_it_if_no_other_node_has_every_write() {
    let mut scene = in_maintenance("m2");
    assert_eq!(scene.plan().forecast.successor, Some(node("m3")));
    scene.crash("m1");
    scene.step();
    scene.receive(revoked("m3", 2, "0-1-100"));
    assert_eq!(scene.plan().elects(), None, "m2 may have acknowledged more");
    let mut equal = scene.clone();
    equal.receive(revoked("m2", 2, "0-1-100"));
    assert_eq!(equal.plan().elects(), Some(&node("m3")));

    scene.receive(revoked("m2", 2, "0-1-102"));
    assert_eq!(scene.step().elects(), Some(&node("m2")));
    reopen(&mut scene, "m2", "0-2-103", ["m1", "m3"]);
    assert_eq!(scene.step().ack_set(), Some(vec!["m1", "m3"]));
    assert!(matches!(scene.plan().begins(), Some(Cause::Switchover { .. })));
}

#[test]
fn it_is_not_rebuilt_automatically() {
    let mut scene = in_maintenance("m2");
    break_replication(&mut scene);
    assert_eq!(scene.plan().rebuilds(), None);
    assert!(rebuild_precheck(&scene.state, &scene.observed, scene.now, &node("m2"), None, false).is_ok());
    maintain(&mut scene, "m2", false);
    assert_eq!(scene.plan().rebuilds(), Some("m2"));
    assert_rejected(&scene, &scene.plan());
}

#[test]
fn a_committed_rebuild_starts_only_if_an_operator_requested_it() {
    let mut scene = open();
    break_replication(&mut scene);
    scene.step();
    scene.receive(serving("m1", 1, "0-1-100", &["m3"]));
    scene.step();
    maintain(&mut scene, "m2", true);
    let requested = scene.plan();
    assert_eq!(requested.copies("m2"), Some("m3"));
    scene.state.rebuilds.get_mut(&node("m2")).unwrap().by = PLANNER.to_owned();
    assert_eq!(scene.plan().copies("m2"), None);
    assert_rejected(&scene, &requested);
}

#[test]
fn removing_the_node_ends_its_maintenance() {
    let mut scene = in_maintenance("m3");
    scene.commit(Change::PolicyChanged {
        spec: spec(&["m1", "m2"]),
    });
    assert!(scene.state.maintenance.is_empty());
}
