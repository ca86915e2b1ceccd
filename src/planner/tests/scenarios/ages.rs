//! A node's status reflects the age of its facts: a hung server, a full disk and a stopped replica are reported, and
//! are not counted as healthy.

use std::time::Duration;

use quorate_model::Change;
use quorate_model::legacy::replication_error;
use quorate_model::mariadb::{IoThread, NodeState, ServerState, Task};

use super::scene::{PlanQueries, Scene, following, incarnation, node, serving};

/// The agent reports, but its server last responded this long ago.
fn hangs(scene: &mut Scene, name: &str, millis: u64) {
    scene.update_report(name, |report| {
        if let ServerState::Running { facts, age } = &mut report.server {
            facts.lag_ms = Some(40);
            *age = Duration::from_millis(millis);
        }
    });
}

fn state(scene: &Scene, name: &str) -> (NodeState, String) {
    let verdict = scene.plan().nodes[&node(name)].clone();
    (verdict.state, verdict.note)
}

fn counted(scene: &Scene) -> Vec<String> {
    match scene.plan().task("m1") {
        Some(Task::Serve { ack_set, .. }) => ack_set.iter().map(ToString::to_string).collect(),
        other => panic!("{other:?}"),
    }
}

/// It must not appear as healthy with the lag of its last response, nor stay in the ack set.
#[test]
fn a_replica_whose_server_hangs_is_stuck_and_leaves_the_ack_set() {
    let mut scene = Scene::open();
    hangs(&mut scene, "m3", 1_500);
    assert_eq!(state(&scene, "m3").0, NodeState::Healthy, "slow, not stuck");
    assert_eq!(scene.plan().nodes[&node("m3")].lag_ms, Some(40));

    hangs(&mut scene, "m3", 2_100);
    let (found, note) = state(&scene, "m3");
    assert_eq!(found, NodeState::Stuck);
    assert!(note.contains("not answered for 2100 ms"), "{note}");
    let verdict = scene.plan().nodes[&node("m3")].clone();
    assert_eq!(
        (verdict.lag_ms, verdict.age),
        (None, Some(Duration::from_millis(2_100)))
    );

    assert_eq!(counted(&scene), ["m2"]);
    scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
    assert_eq!(scene.step().ack_set(), Some(vec!["m2"]));
    let plan = scene.plan();
    assert_eq!(plan.ack_set(), None, "it rejoins only once its server responds");
    assert!(plan.waits_for("a response from its server"), "{:#?}", plan.held_back);
    hangs(&mut scene, "m3", 0);
    assert_eq!(scene.plan().ack_set(), Some(vec!["m2", "m3"]));
}

#[test]
fn the_last_member_stays_though_its_server_hangs() {
    let mut scene = Scene::open();
    scene.commit(Change::AckSetChanged {
        epoch: scene.state.epoch,
        ack_set: [(node("m2"), incarnation("m2"))].into(),
        evidence: Vec::new(),
    });
    scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
    scene.advance(3_000);
    scene.refresh_except(&["m3"]);
    hangs(&mut scene, "m2", 3_000);
    assert_eq!(counted(&scene), ["m2"]);
    assert_eq!(scene.plan().ack_set(), None);
    let forecast = scene.plan().forecast;
    assert_eq!(forecast.successor, None, "a server that hangs cannot take over");
    assert!(forecast.note.contains("has not answered"), "{forecast:?}");
}

#[test]
fn a_primary_whose_server_hangs_is_not_called_healthy() {
    let mut scene = Scene::open();
    hangs(&mut scene, "m1", 2_500);
    assert_eq!(state(&scene, "m1").0, NodeState::Stuck);
}

/// It must not appear as `lagging`, which suggests that it recovers by itself.
#[test]
fn a_node_whose_disk_is_full_is_stuck() {
    let mut scene = Scene::open();
    scene.update_report("m3", |report| report.probes.disk_stalled = Duration::from_secs(2));
    let (found, note) = state(&scene, "m3");
    assert_eq!(found, NodeState::Stuck);
    assert!(note.contains("takes no writes"), "{note}");
}

/// Errors such as 1236 stop the I/O thread. The node must not appear as `joining` indefinitely.
#[test]
fn a_replica_that_stopped_with_an_error_is_stuck_and_names_it() {
    let mut scene = Scene::open();
    let error = "Got fatal error 1236 from master: the binlog was purged";
    let stop = |scene: &mut Scene| {
        scene.facts("m3", |facts| {
            facts.io_thread = IoThread::No;
            facts.replication_error = Some(replication_error(error));
        });
    };
    stop(&mut scene);
    assert_eq!(
        state(&scene, "m3").0,
        NodeState::Joining,
        "every change of primary has such a moment"
    );
    scene.advance(2_100);
    scene.refresh();
    stop(&mut scene);
    assert_eq!(state(&scene, "m3"), (NodeState::Stuck, error.to_owned()));
    let forecast = scene.plan().forecast;
    assert!(forecast.note.contains("only m3 could acknowledge"), "{forecast:?}");
    scene.receive(following("m3", 1, "m1", "0-1-100"));
    assert_eq!(state(&scene, "m3").0, NodeState::Healthy);
}

/// The forecast must not name a successor that would not be elected.
#[test]
fn in_a_pause_the_forecast_predicts_no_failover() {
    let mut scene = Scene::open();
    assert_eq!(scene.plan().forecast.successor, Some(node("m2")));
    scene.commit(Change::Paused {
        why: "maintenance".to_owned(),
        until: None,
    });
    let forecast = scene.plan().forecast;
    assert_eq!(forecast.successor, None);
    assert!(
        forecast.note.contains("paused by test") && forecast.note.contains("then: m2"),
        "{forecast:?}"
    );
}
