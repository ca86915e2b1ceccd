//! The outlook for the loss of a host.

use quorate_planner::mariadb::{Outlook, outlook};

use super::scene::{Scene, node};

fn without(scene: &Scene, lost: &[&str]) -> Outlook {
    let lost = lost.iter().map(|name| node(name)).collect();
    outlook(&scene.state, &scene.observed, scene.now, &lost).unwrap()
}

#[test]
fn a_cluster_of_three_can_lose_any_one_node_but_no_two() {
    let scene = Scene::open();
    assert_eq!(without(&scene, &["m1"]), Outlook::FailsOver(node("m2")));
    assert_eq!(without(&scene, &["m2"]), Outlook::Unaffected);
    assert_eq!(without(&scene, &["m2", "m3"]), Outlook::NoAcknowledger);
    assert!(matches!(without(&scene, &["m1", "m3"]), Outlook::NoSuccessor(_)));
}

#[test]
fn with_a_silent_replica_only_that_one_can_be_lost() {
    let mut scene = Scene::open();
    scene.observed.agents.remove(&node("m3"));
    assert_eq!(without(&scene, &["m3"]), Outlook::Unaffected);
    assert_eq!(without(&scene, &["m2"]), Outlook::NoAcknowledger);
    assert!(matches!(without(&scene, &["m1"]), Outlook::NoSuccessor(_)));
}
