//! Repairs of interrupted slot migrations.

use crate::scene::{Scene, id};
use crate::{codes, steps};

/// Two repairs would migrate the slot to the successor and back, and each master would list the other as the owner.
#[test]
fn a_torn_slot_gets_one_repair() {
    let mut scene = Scene::healthy();
    // Node 5 has taken over from 2, and inherited its open migration.
    scene.kill(2);
    scene.each(|view| {
        let slots = std::mem::take(&mut view.nodes.get_mut(&id(2)).unwrap().slots);
        let successor = view.nodes.get_mut(&id(5)).unwrap();
        (successor.role, successor.slots) = (quorate_model::redis::Role::Master, slots);
    });
    scene.view(1, |view| {
        view.nodes.get_mut(&id(1)).unwrap().migrating.insert(7, id(2));
    });
    scene.view(5, |view| {
        view.nodes.get_mut(&id(5)).unwrap().importing.insert(7, id(1));
    });
    let expected = [
        format!("{} learns that keys of slot 7 have left for {}", id(1), id(5)),
        format!("slot 7 moves on from {} to {}, with its keys", id(1), id(5)),
    ];
    assert_eq!(steps(&scene), expected);
}

/// Clients are redirected between the two indefinitely, so `check` must report it.
#[test]
fn a_slot_that_two_masters_assign_to_each_other_returns_with_its_keys() {
    let mut scene = Scene::healthy();
    scene.view(1, |view| {
        view.nodes.get_mut(&id(1)).unwrap().slots = "0-6 8-5460".parse().unwrap();
        view.nodes.get_mut(&id(2)).unwrap().slots.insert(7..=7);
    });
    assert_eq!(codes(&scene), ["slots.given_up"]);
    let expected = [
        format!("{} claims slots 7", id(1)),
        format!("keys of slot 7 go back from {} to {}", id(2), id(1)),
    ];
    assert_eq!(steps(&scene), expected);
    // An unreachable target may own it by now.
    scene.kill(2);
    assert!(!codes(&scene).contains(&"slots.given_up".to_owned()));
}

/// Cancelling the migration and forgetting the target would lose the migrated keys.
#[test]
fn a_dead_target_without_slots_is_removed_only_by_an_operator() {
    let mut scene = Scene::healthy();
    scene.others_report(5, |line| line.role = quorate_model::redis::Role::Master);
    scene.kill(5);
    scene.view(1, |view| {
        view.nodes.get_mut(&id(1)).unwrap().migrating = [(7, id(5)), (8, id(5))].into();
    });
    let found = codes(&scene);
    assert_eq!(found.iter().filter(|code| *code == "slot.receiver_down").count(), 1);
    assert!(!found.iter().any(|code| code.starts_with("node.")), "{found:?}");
    assert!(
        steps(&scene).iter().all(|step| !step.contains("slot")),
        "{:?}",
        steps(&scene)
    );
    let ends = format!("{} ends the migration of slot 7", id(1));
    let removal = quorate_planner::redis::plan_removal(&scene.observations, &id(5)).unwrap();
    assert_eq!(removal[0].to_string(), ends);
    // It had a successor after all.
    scene.view(2, |view| view.stranded_slots = "8".parse().unwrap());
    let back = format!("keys of slot 8 go back from {} to {}", id(2), id(1));
    assert!(steps(&scene).contains(&ends) && steps(&scene).contains(&back));
}

#[test]
fn stranded_keys_return_to_their_owner_at_once() {
    let mut scene = Scene::healthy();
    scene.view(2, |view| {
        view.nodes.get_mut(&id(2)).unwrap().importing.insert(7, id(1));
    });
    assert_eq!(
        codes(&scene),
        ["slot.open"],
        "a client may be about to begin a migration"
    );
    scene.view(2, |view| view.stranded_slots = "7".parse().unwrap());
    assert_eq!(crate::due_after(&scene, 1000), ["slot.stranded"]);
}

/// A takeover would lose keys that were replicated before their migration, although the dead master's disk has them.
#[test]
fn a_replica_that_lacks_migrated_keys_does_not_take_over() {
    let mut scene = Scene::healthy();
    scene.kill(2);
    scene.view(5, |view| view.replication.behind_bytes = Some(10_000));
    assert_eq!(codes(&scene)[0], "master.dead");
    scene.view(1, |view| {
        view.nodes.get_mut(&id(1)).unwrap().migrating.insert(7, id(2));
    });
    assert!(
        codes(&scene).iter().any(|code| code == "shard.lost"),
        "{:?}",
        codes(&scene)
    );
    scene.view(5, |view| view.replication.behind_bytes = Some(0));
    assert_eq!(codes(&scene)[0], "master.dead");
}

#[test]
fn a_migrations_offset_binds_all_replicas_until_one_has_reached_it() {
    for (awaited, takes_over) in [(40, false), (0, true)] {
        let mut scene = Scene::healthy();
        scene.each(|view| view.nodes.get_mut(&id(5)).unwrap().role = quorate_model::redis::Role::Replica { of: id(1) });
        scene.kill(1);
        let mut stream = quorate_model::redis::Replication::default();
        scene.view(4, |view| {
            view.replication.behind_bytes = Some(0);
            stream.clone_from(&view.replication);
            (view.replication.barred, view.replication.awaited_bytes) = (true, awaited);
        });
        scene.view(5, |view| view.replication.clone_from(&stream));
        assert_eq!(steps(&scene).iter().any(|step| step.contains("takes over")), takes_over);
    }
}

#[test]
fn a_slow_replica_stays_barred_unless_its_offset_is_of_a_former_replication_id() {
    for (awaited, is_admitted) in [(0, true), (40, false), (101, true)] {
        let mut scene = Scene::healthy();
        scene.view(1, |view| view.replication.offset += 100);
        scene.view(4, |view| {
            (view.replication.barred, view.replication.awaited_bytes) = (true, awaited);
        });
        assert_eq!(!steps(&scene).is_empty(), is_admitted, "{awaited}");
    }
}
