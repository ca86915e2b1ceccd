//! Nodes with valid GTID positions whose data differs, because of a local change or a failed applier.

use quorate_model::legacy::replication_error;
use quorate_model::mariadb::{NodeState, Phase, ReplicationError, ServerState, Task};
use quorate_model::{Cause, Change, Epoch};
use quorate_planner::rebuild_precheck;

use super::scene::{PlanQueries, Scene, following, incarnation, node, ready, revoked, serving, set};

const STATEMENT: &str = "carried out 1000000000-12-7: ALTER TABLE app.t DROP COLUMN c";

fn report_local_change(scene: &mut Scene, name: &str) {
    scene.facts(name, |facts| {
        facts.local_position = set("1000000000-12-7");
        facts.local_change = Some(STATEMENT.to_owned());
    });
}

#[test]
fn a_node_with_a_local_change_is_neither_elected_nor_acknowledges_while_there_are_others() {
    let mut scene = Scene::failed_over();
    for name in ["m2", "m3"] {
        scene.receive(revoked(name, 2, "0-1-100"));
    }
    scene.receive(revoked("m1", 2, "0-1-100"));
    report_local_change(&mut scene, "m2");
    let plan = scene.step();
    assert_eq!(plan.elects(), Some(&node("m3")));
    assert_eq!(plan.ack_set(), Some(vec!["m1"]));
    let plan = scene.plan();
    assert_eq!(plan.task("m2"), Some(&Task::Revoke));
    assert_eq!(plan.nodes[&node("m2")].state, NodeState::Diverged);
    assert!(plan.nodes[&node("m2")].note.contains(STATEMENT));
}

#[test]
fn the_last_node_is_elected_and_the_others_are_rebuilt_from_it() {
    let mut scene = Scene::failed_over();
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.receive(revoked("m3", 2, "0-1-90"));
    report_local_change(&mut scene, "m2");
    assert_eq!(scene.plan().elects(), None, "m1 may come back");
    scene.advance(30_000);
    scene.refresh();
    assert_eq!(scene.step().elects(), Some(&node("m2")));
    scene.receive(ready("m2", 2, "0-2-101", &["m3"]));
    report_local_change(&mut scene, "m2");
    scene.update_report("m1", |report| {
        report.promised = Epoch(2);
        report.fenced = Epoch(2);
    });
    let plan = scene.step();
    let rebuilt = plan.changes.iter().filter_map(|change| match change {
        Change::RebuildBegan { node, source, .. } => Some((node.as_str(), source.clone())),
        _ => None,
    });
    let from = Some(node("m2"));
    assert_eq!(rebuilt.collect::<Vec<_>>(), [("m1", from.clone()), ("m3", from)]);
    assert_eq!(scene.state.phase, Phase::Open);
}

#[test]
fn the_last_member_of_the_ack_set_stays_despite_a_local_change() {
    let mut scene = Scene::open();
    report_local_change(&mut scene, "m2");
    assert_eq!(scene.plan().task("m2"), Some(&Task::Revoke));
    scene.crash("m3");
    scene.advance(10_000);
    scene.refresh();
    let plan = scene.plan();
    assert!(matches!(plan.task("m2"), Some(Task::Follow { .. })), "{plan:#?}");
    assert_eq!(plan.nodes[&node("m2")].state, NodeState::Diverged);
}

#[test]
fn an_epoch_row_that_was_acknowledged_and_not_kept_opens_nothing() {
    let mut scene = Scene::elected();
    scene.update_report("m1", |report| {
        report.promised = Epoch(2);
        report.fenced = Epoch(2);
    });
    scene.receive(ready("m2", 2, "0-2-101", &["m3"]));
    scene.receive(following("m3", 2, "m2", "0-1-100"));
    let plan = scene.plan();
    assert!(!plan.opens() && plan.waits_for("to hold the epoch row"));
    scene.receive(following("m3", 2, "m2", "0-2-101"));
    assert!(scene.plan().opens());
}

#[test]
fn a_replica_that_can_never_apply_its_relay_log_is_reported_and_not_elected() {
    let mut scene = Scene::open();
    let error = "Query: 'RENAME TABLE a TO b' (error 1146)";
    let stop = |scene: &mut Scene, name: &str| {
        scene.facts(name, |facts| {
            facts.applied = set("0-1-100");
            facts.received = set("0-1-101");
            facts.applier_running = false;
            facts.apply_failure = Some(replication_error(error));
        });
    };
    stop(&mut scene, "m2");
    let plan = scene.plan();
    let verdict = &plan.nodes[&node("m2")];
    assert_eq!(verdict.state, NodeState::Diverged);
    assert!(
        verdict.note.contains("permanently stuck") && verdict.note.contains(error),
        "{verdict:?}"
    );
    assert!(
        matches!(plan.task("m2"), Some(Task::Follow { .. })),
        "it still receives and acknowledges"
    );

    let mut scene = Scene::failed_over();
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.receive(revoked("m3", 2, "0-1-101"));
    stop(&mut scene, "m2");
    assert_eq!(scene.plan().elects(), Some(&node("m3")));
    stop(&mut scene, "m3");
    assert!(scene.plan().waits_for("can never apply"));
}

#[test]
fn a_replica_starts_after_the_local_changes_of_its_new_primary() {
    let mut scene = Scene::elected();
    scene.facts("m2", |facts| facts.local_position = set("1000000000-12-3"));
    assert!(
        matches!(scene.plan().task("m3"), Some(Task::Follow { source_local_position, .. }) if *source_local_position == set("1000000000-12-3"))
    );
}

/// Otherwise no node could take over, not even one on which an operator skipped a transaction that it could not apply.
#[test]
fn a_replica_with_local_changes_replaces_a_lost_machine_if_no_other_can() {
    let mut scene = Scene::open();
    for name in ["m2", "m3"] {
        report_local_change(&mut scene, name);
    }
    scene.streams_end(&["m2", "m3"]);
    scene.advance(3_000);
    scene.refresh_except(&["m1"]);
    scene.voter_reports_silence("m1", 3_000);
    assert_eq!(scene.plan().begins(), None, "the primary may come back");
    scene.advance(9_000);
    scene.refresh_except(&["m1"]);
    scene.voter_reports_silence("m1", 12_000);
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimarySilent));
}

/// No write is missing, so the remedy must not be `--accept-loss`, and `--unprotected` must be accepted.
#[test]
fn the_last_node_with_a_local_change_may_run_unprotected_while_the_other_is_rebuilt() {
    let mut scene = Scene::open();
    let rebuild = |unprotected| Change::RebuildBegan {
        node: node("m2"),
        incarnation: incarnation("m2"),
        source: None,
        unprotected,
        accept_loss: false,
        why: "it stopped at a transaction".to_owned(),
    };
    scene.commit(rebuild(false));
    scene.receive(serving("m1", 1, "0-1-100", &["m3"]));
    scene.step();
    report_local_change(&mut scene, "m3");
    scene.streams_end(&["m2", "m3"]);
    scene.update_report("m2", |report| report.server = ServerState::Down { exit: None });
    scene.advance(12_000);
    scene.refresh_except(&["m1"]);
    scene.voter_reports_silence("m1", 12_000);
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(
        remedy.contains("`quorate rebuild m2 --unprotected` lets m3") && !remedy.contains("accept-loss"),
        "{remedy}"
    );
    let from = rebuild_precheck(&scene.state, &scene.observed, scene.now, &node("m2"), None, true);
    assert_eq!(from.ok(), Some(node("m3")));
    scene.commit(rebuild(true));
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimarySilent));
}

/// The other node has received as much but can never apply it. Preferring it would block the failover forever.
#[test]
fn a_node_with_a_local_change_takes_over_if_the_others_can_never_apply() {
    let mut scene = Scene::open();
    report_local_change(&mut scene, "m2");
    scene.facts("m3", |facts| {
        facts.applied = set("0-1-90");
        facts.applier_running = false;
        facts.apply_failure = Some(ReplicationError::new(1032, "Can't find record in 't'"));
    });
    scene.streams_end(&["m2", "m3"]);
    scene.advance(12_000);
    scene.refresh_except(&["m1"]);
    scene.voter_reports_silence("m1", 12_000);
    assert_eq!(scene.step().begins(), Some(&Cause::PrimarySilent));
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.receive(revoked("m3", 2, "0-1-100"));
    report_local_change(&mut scene, "m2");
    scene.facts("m3", |facts| {
        facts.applied = set("0-1-90");
        facts.applier_running = false;
        facts.apply_failure = Some(ReplicationError::new(1032, "Can't find record in 't'"));
    });
    scene.advance(30_000);
    scene.refresh_except(&["m1"]);
    assert_eq!(scene.plan().elects(), Some(&node("m2")));
}
