//! What moves of slots leave behind.

use crate::scene::{Scene, id};
use crate::{codes, steps};

/// The slot went on to the successor and was then sent back: each of the two took it for the other's.
#[test]
fn a_torn_slot_gets_one_repair() {
    let mut scene = Scene::whole();
    // 5 has taken over from 2, and inherited its part in the move.
    scene.dies(2);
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

/// Clients went back and forth between the two for ever, and `check` found nothing.
#[test]
fn a_slot_that_two_masters_take_for_each_others_goes_back_with_its_keys() {
    let mut scene = Scene::whole();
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
    // A receiver that is away may have taken it.
    scene.dies(2);
    assert!(!codes(&scene).contains(&"slots.given_up".to_owned()));
}

/// The move was ended and the receiver forgotten, with the keys that had left.
#[test]
fn a_dead_receiver_without_slots_is_given_up_only_by_an_operator() {
    let mut scene = Scene::whole();
    scene.others_report(5, |line| line.role = quorate_model::redis::Role::Master);
    scene.dies(5);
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
fn keys_that_their_owner_knows_nothing_of_go_back_at_once() {
    let mut scene = Scene::whole();
    scene.view(2, |view| {
        view.nodes.get_mut(&id(2)).unwrap().importing.insert(7, id(1));
    });
    assert_eq!(codes(&scene), ["slot.open"], "somebody may be about to begin a move");
    scene.view(2, |view| view.stranded_slots = "7".parse().unwrap());
    assert_eq!(crate::due_after(&scene, 1000), ["slot.stranded"]);
}

/// A hundred keys that had had two copies for long were lost, while the dead master's disk had them.
#[test]
fn a_replica_that_lacks_moved_keys_does_not_take_over() {
    let mut scene = Scene::whole();
    scene.dies(2);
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
fn a_movers_mark_holds_for_all_replicas_until_one_has_reached_it() {
    for (awaited, takes_over) in [(40, false), (0, true)] {
        let mut scene = Scene::whole();
        scene.each(|view| view.nodes.get_mut(&id(5)).unwrap().role = quorate_model::redis::Role::Replica { of: id(1) });
        scene.dies(1);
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
fn a_slow_replica_stays_barred_unless_its_mark_is_of_a_former_history() {
    for (awaited, is_admitted) in [(0, true), (40, false), (101, true)] {
        let mut scene = Scene::whole();
        scene.view(1, |view| view.replication.offset += 100);
        scene.view(4, |view| {
            (view.replication.barred, view.replication.awaited_bytes) = (true, awaited);
        });
        assert_eq!(!steps(&scene).is_empty(), is_admitted, "{awaited}");
    }
}
