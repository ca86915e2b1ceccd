//! How much of its binlog a killed primary keeps.

use quorate_model::mariadb::GtidSet;
use quorate_model::{Change, Epoch, Incarnation, NodeId};

use super::scene::{PlanQueries as _, Scene, node, ready, revoked, set};

/// `m1` is killed, with a binlog that ends at the given position.
fn killed_at(end: &str) -> Scene {
    let mut scene = Scene::failed_over();
    scene.update_report("m1", |report| report.final_binlog = Some(set(end)));
    scene
}

/// The truncation point after the delay that lets a successor open first.
fn kept(scene: &Scene) -> Option<GtidSet> {
    let mut scene = scene.clone();
    scene.advance(250);
    scene.refresh();
    truncation_point(&scene)
}

fn truncation_point(scene: &Scene) -> Option<GtidSet> {
    scene
        .plan()
        .orders
        .get(&NodeId::new("m1"))
        .unwrap()
        .keep_binlog_until
        .clone()
}

/// Its crash recovery would compete for the disk with its successor.
#[test]
fn it_starts_after_its_successor_unless_it_is_needed() {
    let mut scene = killed_at("0-1-100");
    assert_eq!(truncation_point(&scene), None);
    scene.crash("m3");
    assert_eq!(
        truncation_point(&scene),
        Some(set("0-1-100")),
        "no other node could acknowledge for m2"
    );
}

#[test]
fn it_starts_after_the_clients_of_its_successor_have_logged_in() {
    let mut scene = Scene::elected();
    scene.receive(ready("m2", 2, "0-2-101", &["m3"]));
    scene.update_report("m1", |report| {
        report.final_binlog = Some(set("0-1-100"));
        (report.fenced, report.promised) = (Epoch(2), Epoch(2));
    });
    assert!(scene.step().opens());
    assert_eq!(truncation_point(&scene), None);
    assert_eq!(kept(&scene), Some(set("0-1-100")));
}

#[test]
fn transactions_fully_received_by_one_replica_are_kept() {
    let mut scene = killed_at("0-1-105");
    assert_eq!(kept(&scene), None, "no node is known to have more than 100");
    scene.receive(revoked("m3", 2, "0-1-105"));
    assert_eq!(kept(&scene), Some(set("0-1-105")));
}

/// The one that is missing may have acknowledged the last write.
#[test]
fn nothing_is_truncated_before_every_ack_set_member_has_reported() {
    let mut scene = killed_at("0-1-107");
    scene.receive(revoked("m3", 2, "0-1-103"));
    assert_eq!(kept(&scene), None);
    scene.receive(revoked("m2", 2, "0-1-105"));
    assert_eq!(kept(&scene), Some(set("0-1-105")));
}

/// A replica has lost its disk. If the tail were truncated and then required, no node could be elected.
#[test]
fn the_whole_tail_is_kept_if_all_members_lost_their_disks() {
    let mut scene = killed_at("0-1-107");
    scene.receive(revoked("m2", 2, "0-1-103"));
    scene.advance(4_000);
    scene.refresh_except(&["m3"]);
    // If the missing member returned after a truncation, the old primary would have diverged.
    assert_eq!(truncation_point(&scene), None, "m3 may come back");
    scene.update_report("m3", |report| report.incarnation = Incarnation::new("new disk"));
    assert_eq!(truncation_point(&scene), Some(set("0-1-107")));
}

#[test]
fn after_another_election_the_tail_ends_where_the_new_term_begins() {
    let mut scene = killed_at("0-1-107");
    scene.receive(revoked("m2", 2, "0-1-105"));
    scene.receive(revoked("m3", 2, "0-1-103"));
    scene.step();
    assert_eq!(scene.state.primary, Some(node("m2")));
    assert_eq!(kept(&scene), Some(set("0-1-105")));
    // Later sequence numbers of other servers do not show how much of this server's tail was replicated.
    scene.facts("m3", |facts| facts.received = set("0-2-2000000000009"));
    assert_eq!(kept(&scene), Some(set("0-1-105")));
}

/// It is elected with more than the only member of its ack set has, and dies before that member receives the rest.
#[test]
fn transactions_that_an_elected_node_already_held_are_not_truncated() {
    let mut scene = Scene::failed_over();
    scene.receive(revoked("m2", 2, "0-1-105"));
    scene.receive(revoked("m3", 2, "0-1-100"));
    scene.step();
    scene.crash("m2");
    scene.update_report("m2", |report| report.final_binlog = Some(set("0-1-105")));
    scene.step();
    scene.receive(revoked("m3", 3, "0-1-100"));
    let plan = scene.plan();
    assert!(scene.state.ack_set.contains_key(&node("m3")));
    assert_eq!(
        plan.orders.get(&node("m2")).unwrap().keep_binlog_until,
        Some(set("0-2-105"))
    );
}

/// No other node may be elected in a pause, and this one only if it has everything that the replicas have.
#[test]
fn a_primary_that_dies_in_a_pause_keeps_what_a_replica_has() {
    let mut scene = Scene::open();
    scene.commit(Change::Paused {
        why: "test".to_owned(),
        until: None,
    });
    scene.crash("m1");
    scene.update_report("m1", |report| report.final_binlog = Some(set("0-1-100")));
    assert_eq!(kept(&scene), Some(set("0-1-100")));
    scene.update_report("m1", |report| report.final_binlog = Some(set("0-1-101")));
    assert_eq!(kept(&scene), None, "its last transaction may be in transit");
}

#[test]
fn a_dead_replica_gets_no_truncation_point() {
    let mut scene = Scene::open();
    scene.crash("m2");
    let plan = scene.plan();
    assert_eq!(plan.orders.get(&node("m2")).unwrap().keep_binlog_until, None);
}

/// Its agent gets no order in time, and truncates the waiting commits. Requiring the earlier binlog end would then
/// block every election.
#[test]
fn with_an_empty_ack_set_it_keeps_everything_and_is_elected_even_if_truncated() {
    let mut scene = killed_at("0-1-102");
    scene.state.ack_set.clear();
    for name in ["m2", "m3"] {
        scene.receive(revoked(name, 2, "0-1-99"));
    }
    assert_eq!(kept(&scene), Some(set("0-1-102")));

    let mut recovered = revoked("m1", 2, "0-1-100");
    recovered.final_binlog = Some(set("0-1-102"));
    scene.receive(recovered);
    assert_eq!(scene.plan().elects(), Some(&node("m1")));
    scene.receive(revoked("m2", 2, "0-1-102"));
    assert_eq!(scene.plan().elects(), Some(&node("m2")), "readers may have seen that");
}
