//! Nodes that are permanently lost while there is no primary.

use quorate_model::legacy::replication_error;
use quorate_model::mariadb::{Phase, ServerState, Task};
use quorate_model::{Cause, Change, Epoch, Incarnation};
use quorate_planner::{Loss, loss_precheck};

use super::scene::{Ask as _, Scene, gated, incarnation, node, ready, revoked, serving, set};

/// The machines of `m1`, which led, and of `m3` are gone; `m2` has 100 transactions.
fn two_lost() -> Scene {
    let mut scene = Scene::failed_over();
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.pass(12_000);
    scene.refresh_except(&["m1", "m3"]);
    scene
}

fn ask(scene: &Scene, name: &str) -> Result<Loss, String> {
    loss_precheck(&scene.state, &scene.seen, scene.now, &node(name)).map_err(|refused| refused.why)
}

fn give_up(scene: &mut Scene, name: &str) {
    assert!(ask(scene, name).is_ok(), "{:?}", ask(scene, name));
    scene.commit(Change::RebuildBegan {
        node: node(name),
        incarnation: incarnation(name),
        source: None,
        unprotected: true,
        accept_loss: true,
        why: "its machine burnt down".to_owned(),
    });
}

/// There was no way out but a new cluster.
#[test]
fn the_last_node_leads_once_an_operator_has_given_up_all_others() {
    let mut scene = two_lost();
    let plan = scene.plan();
    assert_eq!(plan.elects(), None);
    let remedy = plan.blocked.and_then(|blocked| blocked.remedy).unwrap();
    for name in ["m1", "m3"] {
        assert!(remedy.contains(&format!("rebuild {name} --accept-loss`")), "{remedy}");
    }
    assert!(ask(&scene, "m2").unwrap_err().contains("is reachable"));

    give_up(&mut scene, "m3");
    assert_eq!(scene.step().elects(), None, "m1 may have more, and comes back");
    let remedy = scene.plan().blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(!remedy.contains("m3 --accept-loss"), "{remedy}");
    give_up(&mut scene, "m1");
    assert_eq!(scene.step().elects(), Some(&node("m2")));
    assert!(scene.state.unprotected);
    scene.receive(ready("m2", 2, "0-2-2000000000001", &[]));
    assert!(scene.step().opens());
    assert!(!scene.state.accepts_loss(), "consent is for one outage");
}

/// Its server was stopped for the copy, and the advice was to give it up. It had acknowledged writes that the other replica lacked.
#[test]
fn a_node_that_waits_for_a_copy_of_the_lost_primary_is_not_given_up() {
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
    scene.again("m3", |report| report.server = ServerState::Down { exit: None });
    let remedy = scene.plan().blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(remedy.starts_with("first `quorate rebuild m3 --cancel`"), "{remedy}");
    assert!(remedy.contains("get the servers of m1 running"), "{remedy}");
    assert!(ask(&scene, "m3").unwrap_err().contains("its old data directory"));
    // Also when it is the only reachable node.
    scene.pass(12_000);
    scene.refresh_except(&["m1", "m2"]);
    let remedy = scene.plan().blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(remedy.contains("`quorate rebuild m3 --cancel`"), "{remedy}");
}

/// The advice was to start the empty node, and the second of its two commands was refused: "nothing has to be given up".
#[test]
fn a_member_with_a_new_disk_is_not_waited_for_while_the_primary_is_silent() {
    let mut scene = Scene::open();
    scene.streams_end(&["m2", "m3"]);
    scene.again("m3", |report| report.incarnation = Incarnation::new("new"));
    scene.pass(15_000);
    scene.refresh_except(&["m1"]);
    assert_eq!(scene.state.phase, Phase::Open);
    let remedy = scene.plan().blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(
        remedy.starts_with("do not wait for m3") && remedy.contains("servers of m1"),
        "{remedy}"
    );
    give_up(&mut scene, "m3");
    scene.commit(Change::Begin {
        epoch: Epoch(2),
        cause: Cause::PrimarySilent,
        evidence: Vec::new(),
    });
    give_up(&mut scene, "m1");
}

/// The alarm only pointed to `explain`.
#[test]
fn a_replica_that_the_candidate_has_no_binlog_for_does_not_hide_the_way_to_go_on_alone() {
    let mut scene = Scene::elected();
    scene.facts("m3", |facts| {
        facts.replication_error = Some(replication_error("1236: Got fatal error 1236"));
    });
    for _ in 0..30 {
        scene.pass(500);
        scene.refresh_except(&["m1"]);
    }
    let remedy = scene.plan().blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(
        remedy.contains("`quorate rebuild m1 --unprotected` lets m2"),
        "{remedy}"
    );
}

/// The empty node was taken for one that could acknowledge, and there was no advice at all.
#[test]
fn an_old_primary_with_a_new_disk_does_not_hide_the_way_to_go_on_alone() {
    let mut scene = Scene::failed_over();
    scene.state.ack_set.remove(&node("m3"));
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.receive(revoked("m1", 2, ""));
    scene.again("m1", |report| report.incarnation = incarnation("new"));
    scene.pass(15_000);
    scene.refresh_except(&["m3"]);
    let remedy = scene.plan().blocked.and_then(|blocked| blocked.remedy).unwrap();
    assert!(remedy.contains("--unprotected` lets m2 continue alone"), "{remedy}");
}

/// The lost disk is recovered before the election.
#[test]
fn a_node_that_returns_before_the_election_is_considered() {
    let mut scene = two_lost();
    give_up(&mut scene, "m3");
    scene.receive(revoked("m3", 2, "0-1-105"));
    give_up(&mut scene, "m1");
    assert_eq!(scene.step().elects(), Some(&node("m3")));
}

#[test]
fn a_node_that_returns_after_the_election_has_diverged_and_is_rebuilt() {
    let mut scene = two_lost();
    give_up(&mut scene, "m3");
    give_up(&mut scene, "m1");
    scene.step();
    scene.receive(ready("m2", 2, "0-2-2000000000001", &[]));
    scene.step();
    scene.receive(serving("m2", 2, "0-2-2000000000001", &[]));
    let mut late = revoked("m3", 2, "0-1-105");
    late.fenced = Epoch(2);
    scene.receive(late);
    // The other one has its turn first, and stays away.
    scene.pass(31_000);
    scene.refresh_except(&["m1"]);
    assert!(matches!(scene.plan().task("m3"), Some(Task::Rebuild { .. })));
    assert_eq!(scene.state.timeline.errant(&set("0-1-105")).len(), 1);
}

/// It was away while the others went on: even what was agreed upon is missing there.
#[test]
fn a_node_below_the_agreed_position_leads_if_no_other_is_left() {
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
    scene.pass(12_000);
    scene.refresh_except(&["m2", "m3"]);
    assert_eq!(ask(&scene, "m3").map(|loss| loss.next_primary), Ok(node("m1")));
    give_up(&mut scene, "m3");
    give_up(&mut scene, "m2");
    assert_eq!(scene.step().elects(), Some(&node("m1")));
    scene.receive(ready("m1", 3, "0-1-3000000000001", &[]));
    assert!(scene.step().opens());
    assert_eq!(scene.state.timeline.errant(&set("0-1-95")).len(), 1);
    assert!(scene.state.timeline.errant(&set("0-1-90")).is_empty());
}

#[test]
fn no_loss_is_accepted_while_there_is_a_primary() {
    let scene = Scene::open();
    assert!(ask(&scene, "m3").unwrap_err().contains("writes continue"));
}
