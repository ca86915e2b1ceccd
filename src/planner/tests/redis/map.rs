//! What goes into the committed map.

use quorate_model::redis::masters;
use quorate_planner::redis::{examine, is_still_there};

use crate::scene::{Scene, address, id};

#[test]
fn nodes_that_die_stay_in_the_map_as_they_were() {
    let mut scene = Scene::whole();
    let whole = examine(&scene.sights).members.unwrap();
    assert_eq!((whole.len(), masters(&whole).len()), (6, 3));
    scene.dies(1);
    scene.dies(5);
    assert_eq!(examine(&scene.sights).members, Some(whole));
}

#[test]
fn half_a_view_makes_no_map() {
    let mut scene = Scene::whole();
    (1..=4).for_each(|nth| scene.dies(nth));
    assert_eq!(examine(&scene.sights).members, None);
}

#[test]
fn servers_that_all_came_back_empty_make_no_map() {
    let mut scene = Scene::whole();
    (1..=6).for_each(|nth| scene.loses_its_disk(nth));
    assert_eq!(examine(&scene.sights).members, None);
}

#[test]
fn another_server_at_a_remembered_address_is_not_taken_for_the_node() {
    let mut scene = Scene::whole();
    assert!(is_still_there(&id(1), &scene.sights[&address(1)]));
    scene.loses_its_disk(1);
    assert!(!is_still_there(&id(1), &scene.sights[&address(1)]));
}
