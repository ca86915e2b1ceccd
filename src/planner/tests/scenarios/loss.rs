//! Nodes that are permanently lost while there is no primary.

use quorate_model::legacy::replication_error;
use quorate_model::mariadb::{Phase, ServerState, Task};
use quorate_model::{Cause, Change, Epoch, Incarnation};
use quorate_planner::{Loss, loss_precheck};

use super::scene::{PlanQueries as _, Scene, gated, incarnation, node, ready, revoked, serving, set};

/// The machines of the primary `m1` and of `m3` are lost; `m2` has 100 transactions.
fn two_lost() -> Scene {
    let mut scene = Scene::failed_over();
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.advance(12_000);
    scene.refresh_except(&["m1", "m3"]);
    scene
}

fn precheck(scene: &Scene, name: &str) -> Result<Loss, String> {
    loss_precheck(&scene.state, &scene.observed, scene.now, &node(name)).map_err(|refused| refused.why)
}

fn declare_lost(scene: &mut Scene, name: &str) {
    assert!(precheck(scene, name).is_ok(), "{:?}", precheck(scene, name));
    scene.commit(Change::RebuildBegan {
        node: node(name),
        incarnation: incarnation(name),
        source: None,
        unprotected: true,
        accept_loss: true,
        why: "its machine burnt down".to_owned(),
    });
}

/// The only alternative would be a new cluster.
#[test]
fn the_last_node_is_elected_once_all_others_are_declared_lost() {
    let mut scene = two_lost();
    let plan = scene.plan();
    assert_eq!(plan.elects(), None);
    let remedy = plan.blocked.and_then(|blocked| blocked.remedy).unwrap();
    for name in ["m1", "m3"] {
        assert!(remedy.contains(&format!("rebuild {name} --accept-loss`")), "{remedy}");
    }
    assert!(precheck(&scene, "m2").unwrap_err().contains("is reachable"));

    declare_lost(&mut scene, "m3");
    assert_eq!(scene.step().elects(), None, "m1 may have more, and comes back");
    let remedy = scene.plan().blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(!remedy.contains("m3 --accept-loss"), "{remedy}");
    declare_lost(&mut scene, "m1");
    assert_eq!(scene.step().elects(), Some(&node("m2")));
    assert!(scene.state.unprotected);
    scene.receive(ready("m2", 2, "0-2-2000000000001", &[]));
    assert!(scene.step().opens());
    assert!(!scene.state.accepts_loss(), "consent is for one outage");
}

/// Its server is stopped for the rebuild, but it has acknowledged writes that the other replica lacks.
#[test]
fn a_node_that_waits_for_a_copy_of_the_lost_primary_is_not_declared_lost() {
    let mut scene = two_lost();
    scene.commit(Change::RebuildBegan {
        node: node("m3"),
        incarnation: incarnation("m3"),
        source: None,
        unprotected: true,
        accept_loss: false,
        why: "the only way to go on".to_owned(),
    });
    scene.state.rebuilds.get_mut(&node("m3")).unwrap().by = "an operator".to_owned();
    scene.update_report("m3", |report| report.server = ServerState::Down { exit: None });
    let remedy = scene.plan().blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(remedy.starts_with("first `quorate rebuild m3 --cancel`"), "{remedy}");
    assert!(remedy.contains("get the servers of m1 running"), "{remedy}");
    assert!(precheck(&scene, "m3").unwrap_err().contains("its old data directory"));
    // Also when it is the only reachable node.
    scene.advance(12_000);
    scene.refresh_except(&["m1", "m2"]);
    let remedy = scene.plan().blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(remedy.contains("`quorate rebuild m3 --cancel`"), "{remedy}");
}

/// The remedy must not be to start the empty node, and each of its commands must be accepted.
#[test]
fn a_member_with_a_new_disk_is_not_waited_for_while_the_primary_is_silent() {
    let mut scene = Scene::open();
    scene.streams_end(&["m2", "m3"]);
    scene.update_report("m3", |report| report.incarnation = Incarnation::new("new"));
    scene.advance(15_000);
    scene.refresh_except(&["m1"]);
    assert_eq!(scene.state.phase, Phase::Open);
    let remedy = scene.plan().blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(
        remedy.starts_with("do not wait for m3") && remedy.contains("servers of m1"),
        "{remedy}"
    );
    declare_lost(&mut scene, "m3");
    scene.commit(Change::Begin {
        epoch: Epoch(2),
        cause: Cause::PrimarySilent,
        evidence: Vec::new(),
    });
    declare_lost(&mut scene, "m1");
}

/// The remedy must name the command, and not only refer to `explain`.
#[test]
fn a_replica_that_needs_a_purged_binlog_does_not_hide_the_unprotected_remedy() {
    let mut scene = Scene::elected();
    scene.facts("m3", |facts| {
        facts.replication_error = Some(replication_error("1236: Got fatal error 1236"));
    });
    for _ in 0..30 {
        scene.advance(500);
        scene.refresh_except(&["m1"]);
    }
    let remedy = scene.plan().blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(
        remedy.contains("`quorate rebuild m1 --unprotected` lets m2"),
        "{remedy}"
    );
}

/// An empty node cannot acknowledge, so a remedy is needed.
#[test]
fn an_old_primary_with_a_new_disk_does_not_hide_the_unprotected_remedy() {
    let mut scene = Scene::failed_over();
    scene.state.ack_set.remove(&node("m3"));
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.receive(revoked("m1", 2, ""));
    scene.update_report("m1", |report| report.incarnation = incarnation("new"));
    scene.advance(15_000);
    scene.refresh_except(&["m3"]);
    let remedy = scene.plan().blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(remedy.contains("--unprotected` lets m2 continue alone"), "{remedy}");
}

/// The lost disk is recovered before the election.
#[test]
fn a_node_that_returns_before_the_election_is_considered() {
    let mut scene = two_lost();
    declare_lost(&mut scene, "m3");
    scene.receive(revoked("m3", 2, "0-1-105"));
    declare_lost(&mut scene, "m1");
    assert_eq!(scene.step().elects(), Some(&node("m3")));
}

#[test]
fn a_node_that_returns_after_the_election_has_diverged_and_is_rebuilt() {
    let mut scene = two_lost();
    declare_lost(&mut scene, "m3");
    declare_lost(&mut scene, "m1");
    scene.step();
    scene.receive(ready("m2", 2, "0-2-2000000000001", &[]));
    scene.step();
    scene.receive(serving("m2", 2, "0-2-2000000000001", &[]));
    let mut late = revoked("m3", 2, "0-1-105");
    late.fenced = Epoch(2);
    scene.receive(late);
    // The other node's rebuild comes first, but that node stays silent.
    scene.advance(31_000);
    scene.refresh_except(&["m1"]);
    assert!(matches!(scene.plan().task("m3"), Some(Task::Rebuild { .. })));
    assert_eq!(scene.state.timeline.errant(&set("0-1-105")).len(), 1);
}

/// It was down while the others continued, so it lacks even the required position.
#[test]
fn a_node_below_the_required_position_is_elected_if_no_other_is_left() {
    let mut scene = Scene::elected();
    scene.receive(ready("m2", 2, "0-2-2000000000001", &["m3"]));
    scene.step();
    scene.crash("m2");
    scene.step();
    assert_eq!(scene.state.epoch, Epoch(3));
    let mut old = gated("m1");
    (old.promised, old.fenced) = (Epoch(3), Epoch(3));
    scene.receive(old);
    scene.receive(revoked("m1", 3, "0-1-90"));
    scene.advance(12_000);
    scene.refresh_except(&["m2", "m3"]);
    assert_eq!(precheck(&scene, "m3").map(|loss| loss.next_primary), Ok(node("m1")));
    declare_lost(&mut scene, "m3");
    declare_lost(&mut scene, "m2");
    assert_eq!(scene.step().elects(), Some(&node("m1")));
    scene.receive(ready("m1", 3, "0-1-3000000000001", &[]));
    assert!(scene.step().opens());
    assert_eq!(scene.state.timeline.errant(&set("0-1-95")).len(), 1);
    assert!(scene.state.timeline.errant(&set("0-1-90")).is_empty());
}

#[test]
fn no_loss_is_accepted_while_there_is_a_primary() {
    let scene = Scene::open();
    assert!(precheck(&scene, "m3").unwrap_err().contains("writes continue"));
}
