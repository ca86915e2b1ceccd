//! The members of the committed map.

use quorate_model::redis::{Map, Replication, Role, SlotSet, Step, masters};
use quorate_planner::redis::{await_creation, examine, is_at_address};

use crate::scene::{Scene, address, id};

#[test]
fn nodes_that_die_stay_in_the_map_as_they_were() {
    let mut scene = Scene::healthy();
    let whole = examine(&scene.observations).members.unwrap();
    assert_eq!((whole.len(), masters(&whole).len()), (6, 3));
    scene.kill(1);
    scene.kill(5);
    assert_eq!(examine(&scene.observations).members, Some(whole));
}

#[test]
fn half_a_view_makes_no_map() {
    let mut scene = Scene::healthy();
    (1..=4).for_each(|nth| scene.kill(nth));
    assert_eq!(examine(&scene.observations).members, None);
}

#[test]
fn servers_that_all_came_back_empty_make_no_map() {
    let mut scene = Scene::healthy();
    (1..=6).for_each(|nth| scene.restart_empty(nth));
    assert_eq!(examine(&scene.observations).members, None);
}

#[test]
fn a_cluster_that_was_never_formed_gets_no_slots_from_a_repair() {
    let mut scene = Scene::healthy();
    let formed = Map {
        members: examine(&scene.observations).members.unwrap(),
        ..Map::default()
    };
    scene.each(|view| {
        view.nodes.retain(|_, line| line.myself);
        let own = view.nodes.get_mut(&view.id).unwrap();
        (own.role, own.slots) = (Role::Master, SlotSet::default());
        (view.keys, view.replication) = (0, Replication::default());
    });
    for (committed, is_repaired) in [(Map::default(), false), (formed, true)] {
        let mut found = examine(&scene.observations);
        await_creation(&mut found, &scene.observations, Some(&committed));
        assert_eq!(
            found.steps().any(|step| matches!(step, Step::Claim { .. })),
            is_repaired,
            "{found:?}"
        );
    }
}

#[test]
fn a_cluster_whose_first_master_has_its_share_is_left_to_its_creation() {
    let (mut scene, is_first) = (Scene::healthy(), std::cell::Cell::new(true));
    scene.each(|view| {
        view.nodes.retain(|_, line| line.myself);
        let own = view.nodes.get_mut(&view.id).unwrap();
        (own.role, own.slots) = (Role::Master, SlotSet::default());
        if is_first.replace(false) {
            own.slots.insert(0..=5460);
        }
        (view.keys, view.replication) = (0, Replication::default());
    });
    let mut found = examine(&scene.observations);
    assert!(found.steps().count() > 0, "{found:?}");
    await_creation(&mut found, &scene.observations, Some(&Map::default()));
    assert_eq!(found.steps().count(), 0, "{found:?}");
}

#[test]
fn another_server_at_a_recorded_address_is_not_taken_for_the_node() {
    let mut scene = Scene::healthy();
    assert!(is_at_address(&id(1), &scene.observations[&address(1)]));
    scene.restart_empty(1);
    assert!(!is_at_address(&id(1), &scene.observations[&address(1)]));
}
