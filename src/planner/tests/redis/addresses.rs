//! Which addresses in the `nodes.conf` of node 1 are replaced before its start.

use quorate_model::redis::{NodeId, NodeTable, Observation};
use quorate_planner::redis::relocated;

use crate::scene::{Scene, address, id};

fn moved(scene: &Scene) -> Vec<NodeId> {
    let mut known = NodeTable::new();
    Scene::healthy().view(1, |view| known.clone_from(&view.nodes));
    let lines = relocated(&known, &scene.observations).into_iter();
    lines.map(|line| line.id.clone()).collect()
}

/// Node `nth` answers at the address `at` too, as the process `run_id`.
fn also_at(scene: &mut Scene, nth: usize, at: usize, run: &str) {
    Scene::healthy().view(nth, |view| {
        run.clone_into(&mut view.run_id);
        scene
            .observations
            .insert(address(at), Observation::Reachable(Box::new(view.clone())));
    });
}

#[test]
fn a_second_address_counts_only_when_the_first_one_is_gone() {
    let mut scene = Scene::healthy();
    also_at(&mut scene, 2, 12, "process 2");
    assert_eq!(moved(&scene), []);
    scene.kill(2);
    assert_eq!(moved(&scene), [id(2)]);
    also_at(&mut scene, 2, 22, "a copy");
    assert_eq!(moved(&scene), []);
}

#[test]
fn nodes_that_have_swapped_their_addresses_are_distinguished() {
    let mut scene = Scene::healthy();
    also_at(&mut scene, 2, 3, "process 2");
    also_at(&mut scene, 3, 2, "process 3");
    assert_eq!(moved(&scene), [id(2), id(3)]);
}
