//! How much of its binlog a primary keeps that was killed.

use quorate_model::mariadb::GtidSet;
use quorate_model::{Change, Epoch, Incarnation, NodeId};

use super::scene::{Ask as _, Scene, node, ready, revoked, set};

/// `m1` was killed with a binlog that ends there.
fn killed_at(end: &str) -> Scene {
    let mut scene = Scene::failed_over();
    scene.again("m1", |report| report.final_binlog = Some(set(end)));
    scene
}

/// Once its successor has had its time.
fn kept(scene: &Scene) -> Option<GtidSet> {
    let mut scene = scene.clone();
    scene.pass(250);
    scene.refresh();
    told(&scene)
}

fn told(scene: &Scene) -> Option<GtidSet> {
    scene
        .plan()
        .orders
        .get(&NodeId::new("m1"))
        .unwrap()
        .keep_binlog_until
        .clone()
}

/// Its recovery would take the disk from those who take its place.
#[test]
fn it_starts_after_its_successor_unless_it_is_needed() {
    let mut scene = killed_at("0-1-100");
    assert_eq!(told(&scene), None);
    scene.crash("m3");
    assert_eq!(
        told(&scene),
        Some(set("0-1-100")),
        "nobody else could acknowledge for m2"
    );
}

#[test]
fn it_starts_after_the_clients_of_its_successor_have_logged_in() {
    let mut scene = Scene::elected();
    scene.receive(ready("m2", 2, "0-2-101", &["m3"]));
    scene.again("m1", |report| {
        report.final_binlog = Some(set("0-1-100"));
        (report.fenced, report.promised) = (Epoch(2), Epoch(2));
    });
    assert!(scene.step().opens());
    assert_eq!(told(&scene), None);
    assert_eq!(kept(&scene), Some(set("0-1-100")));
}

#[test]
fn transactions_fully_received_by_one_replica_are_kept() {
    let mut scene = killed_at("0-1-105");
    assert_eq!(kept(&scene), None, "nobody is known to have more than 100");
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
fn the_whole_tail_is_kept_if_all_witnesses_lost_their_disks() {
    let mut scene = killed_at("0-1-107");
    scene.receive(revoked("m2", 2, "0-1-103"));
    scene.pass(4_000);
    scene.refresh_except(&["m3"]);
    // Seed 805 of the simulation: it came back, and the old primary had diverged.
    assert_eq!(told(&scene), None, "m3 may come back");
    scene.again("m3", |report| report.incarnation = Incarnation::new("new disk"));
    assert_eq!(told(&scene), Some(set("0-1-107")));
}

#[test]
fn once_another_leads_everything_ends_where_that_began() {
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

/// It was elected with more than the only member of its ack set had, and died before that had received the rest.
#[test]
fn transactions_that_an_elected_node_already_held_are_not_truncated() {
    let mut scene = Scene::failed_over();
    scene.receive(revoked("m2", 2, "0-1-105"));
    scene.receive(revoked("m3", 2, "0-1-100"));
    scene.step();
    scene.crash("m2");
    scene.again("m2", |report| report.final_binlog = Some(set("0-1-105")));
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
    scene.again("m1", |report| report.final_binlog = Some(set("0-1-100")));
    assert_eq!(kept(&scene), Some(set("0-1-100")));
    scene.again("m1", |report| report.final_binlog = Some(set("0-1-101")));
    assert_eq!(kept(&scene), None, "its last one may be on its way");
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
fn with_an_empty_ack_set_it_keeps_everything_and_leads_also_if_that_was_cut() {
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
