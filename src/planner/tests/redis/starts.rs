//! The decisions of an agent whose server starts, stops or freezes.

use std::collections::BTreeSet;

use quorate_model::redis::{Observation, Role, Step};
use quorate_planner::redis::{FrozenAction, StartDecision, decide_start, frozen_action, successor, vanished_masters};

use crate::scene::{self, Scene, id};

/// What the agent of a dead master observes: the other five nodes.
fn without(nth: usize) -> Scene {
    let mut scene = Scene::healthy();
    scene.kill(nth);
    scene
}

#[test]
fn a_restarting_master_waits_for_its_replica_to_take_over() {
    let scene = without(1);
    let step = Step::TakeOver {
        node: id(4),
        from: id(1),
    };
    for data in [true, false] {
        assert_eq!(
            decide_start(&id(1), data, &scene.observations),
            StartDecision::StartAfter(step.clone())
        );
    }
    let mut replaced = without(1);
    replaced.each(|view| {
        let slots = std::mem::take(&mut view.nodes.get_mut(&id(1)).unwrap().slots);
        let new = view.nodes.get_mut(&id(4)).unwrap();
        (new.role, new.slots, new.config_epoch) = (Role::Master, slots, 9);
    });
    assert!(matches!(
        decide_start(&id(1), false, &replaced.observations),
        StartDecision::Start { .. }
    ));
}

#[test]
fn a_master_without_data_never_starts_before_nodes_that_may_have_it() {
    let mut scene = without(1);
    scene
        .observations
        .insert(scene::address(4), Observation::ConnectionRefused);
    assert!(matches!(
        decide_start(&id(1), false, &scene.observations),
        StartDecision::Wait { .. }
    ));
    assert!(matches!(
        decide_start(&id(1), true, &scene.observations),
        StartDecision::Start { .. }
    ));
    let none_reachable = scene
        .observations
        .keys()
        .map(|address| (address.clone(), Observation::ConnectionRefused))
        .collect();
    assert!(matches!(
        decide_start(&id(1), false, &none_reachable),
        StartDecision::Wait { .. }
    ));
    assert!(matches!(
        decide_start(&id(1), true, &none_reachable),
        StartDecision::Start { .. }
    ));
    // Nothing was ever written.
    let mut empty = without(1);
    empty.view(4, |view| (view.keys, view.replication.offset) = (0, 0));
    assert!(matches!(
        decide_start(&id(1), false, &empty.observations),
        StartDecision::Start { .. }
    ));
}

/// A hung replica requests no synchronization until it resumes.
#[test]
fn a_new_server_at_a_masters_address_detects_whose_data_it_would_delete() {
    let at = scene::address(1);
    assert_eq!(vanished_masters(&at, &Scene::healthy().observations), BTreeSet::new());
    for is_known in [true, false] {
        let mut scene = Scene::healthy();
        match is_known {
            true => scene.restart_with_new_id(1),
            false => scene.restart_empty(1),
        }
        assert_eq!(vanished_masters(&at, &scene.observations), BTreeSet::from([id(1)]));
        scene.observations.insert(scene::address(4), Observation::Unresponsive);
        assert_eq!(vanished_masters(&at, &scene.observations), BTreeSet::from([id(1)]));
        assert!(matches!(
            decide_start(&id(1), false, &scene.observations),
            StartDecision::Wait { .. }
        ));
    }
    // The replica hung before it could announce its master.
    let mut scene = Scene::healthy();
    scene.restart_with_new_id(1);
    for who in [2, 3] {
        scene.view(who, |view| view.nodes.get_mut(&id(4)).unwrap().role = Role::Master);
    }
    scene.observations.insert(scene::address(4), Observation::Unresponsive);
    assert!(matches!(
        decide_start(&id(1), false, &scene.observations),
        StartDecision::Wait { .. }
    ));
    // A master that is down at another address does not delay this server.
    assert_eq!(vanished_masters(&at, &without(2).observations), BTreeSet::new());
}

#[test]
fn a_master_that_stops_hands_over_to_a_replica_that_has_everything() {
    let mut scene = Scene::healthy();
    let step = Step::HandOver {
        node: id(4),
        from: id(1),
    };
    assert_eq!(successor(&id(1), &scene.observations), Some(step));
    assert_eq!(successor(&id(4), &scene.observations), None);
    scene.view(4, |view| view.replication.link_up = false);
    assert_eq!(successor(&id(1), &scene.observations), None);
}

/// During its first synchronization, its replica is as empty as the replica of an empty master.
#[test]
fn a_frozen_master_that_alone_has_its_data_is_never_killed() {
    let mut scene = Scene::healthy();
    scene.observations.remove(&scene::address(1));
    let replace = Step::TakeOver {
        node: id(4),
        from: id(1),
    };
    assert_eq!(
        frozen_action(&id(1), &scene.observations),
        FrozenAction::Replace(replace)
    );
    scene.view(4, |view| (view.keys, view.replication.offset) = (0, 0));
    assert!(matches!(
        frozen_action(&id(1), &scene.observations),
        FrozenAction::Kill { .. }
    ));
    scene.view(4, |view| {
        (view.replication.link_up, view.replication.syncing) = (false, true);
    });
    assert_eq!(frozen_action(&id(1), &scene.observations), FrozenAction::Wait);
    scene.observations.remove(&scene::address(4));
    assert_eq!(frozen_action(&id(1), &scene.observations), FrozenAction::Wait);
    let none_reachable = std::collections::BTreeMap::new();
    assert_eq!(frozen_action(&id(1), &none_reachable), FrozenAction::Wait);
}
