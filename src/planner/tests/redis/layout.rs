//! Rebalancing, resharding, and the addition and removal of nodes.

use std::collections::BTreeMap;

use quorate_model::redis::{NodeId, Observation, Role, SLOTS, SlotMigration, SlotSet, Step};
use quorate_planner::redis::{
    SlotSelection, find_node, plan_join, plan_removal, plan_replication, rebalance, replaced_by, reshard,
    resume_reshard, vacate,
};

use super::scene::{Scene, address, id};

/// The slot counts of masters 1 to 4 after the migrations.
fn after(scene: &Scene, migrations: &[SlotMigration]) -> Vec<usize> {
    let mut owned: BTreeMap<NodeId, SlotSet> = BTreeMap::new();
    for shard in quorate_planner::redis::examine(&scene.observations).shards {
        owned.insert(shard.master, shard.slots);
    }
    for migration in migrations {
        let from = owned.get_mut(&migration.from).unwrap();
        assert!(migration.slots.iter().all(|slot| from.contains(slot)), "{migration}");
        *from = from.iter().filter(|slot| !migration.slots.contains(*slot)).collect();
        let to = owned.entry(migration.to.clone()).or_default();
        migration.slots.ranges().for_each(|range| to.insert(range));
    }
    assert_eq!(owned.values().map(SlotSet::len).sum::<usize>(), usize::from(SLOTS));
    let size = |nth| owned.get(&id(nth)).map_or(0, SlotSet::len);
    (1..=4).map(size).collect()
}

/// A cluster in which node 4 is a master without slots.
fn with_an_empty_master() -> Scene {
    let mut scene = Scene::healthy();
    scene.others_report(4, |line| line.role = Role::Master);
    scene.view(4, |view| {
        view.nodes.get_mut(&id(4)).unwrap().role = Role::Master;
        view.keys = 0;
    });
    scene
}

#[test]
fn a_balanced_cluster_stays_as_it_is() {
    assert_eq!(
        rebalance(&Scene::healthy().observations, &BTreeMap::new()),
        Ok(Vec::new())
    );
}

#[test]
fn a_new_master_gets_its_share_and_no_slot_moves_needlessly() {
    let scene = with_an_empty_master();
    let migrations = rebalance(&scene.observations, &BTreeMap::new()).unwrap();
    assert_eq!(after(&scene, &migrations), [4096; 4]);
    assert!(
        migrations.iter().all(|migration| migration.to == id(4)),
        "{migrations:?}"
    );
}

#[test]
fn a_weight_of_two_means_twice_the_slots() {
    let scene = with_an_empty_master();
    let migrations = rebalance(&scene.observations, &[(id(1), 2), (id(4), 1)].into()).unwrap();
    let sizes = after(&scene, &migrations);
    assert!(
        sizes[0].abs_diff(6554) <= 1 && sizes[1..].iter().all(|size| size.abs_diff(3277) <= 1),
        "{sizes:?}"
    );
    let refused = rebalance(&Scene::healthy().observations, &[(id(1), 0)].into())
        .unwrap_err()
        .to_string();
    assert!(refused.contains("too few to elect"), "{refused}");
}

#[test]
fn a_master_gives_all_its_slots_to_the_others() {
    let mut scene = with_an_empty_master();
    let migrations = vacate(&scene.observations, &id(1)).unwrap();
    assert_eq!(after(&scene, &migrations), [0, 5462, 5461, 5461]);
    scene = Scene::healthy();
    assert!(
        vacate(&scene.observations, &id(1)).is_err(),
        "two masters would be left"
    );
    assert_eq!(
        vacate(&scene.observations, &id(4)),
        Ok(Vec::new()),
        "a replica has none"
    );
}

#[test]
fn a_reshard_takes_a_slot_count_or_a_list_of_slots() {
    let scene = with_an_empty_master();
    let migrations = reshard(&scene.observations, &id(4), &SlotSelection::Number(300, Vec::new())).unwrap();
    let sizes = after(&scene, &migrations);
    assert_eq!(sizes[3], 300);
    assert!(sizes[..3].iter().all(|size| size.abs_diff(5361) <= 1), "{sizes:?}");
    let migrations = reshard(&scene.observations, &id(4), &SlotSelection::Number(10, vec![id(2)])).unwrap();
    assert_eq!(after(&scene, &migrations), [5461, 5452, 5461, 10]);
    let these: SlotSet = "5460-5461 9000".parse().unwrap();
    let migrations = reshard(&scene.observations, &id(3), &SlotSelection::Slots(these)).unwrap();
    assert_eq!(after(&scene, &migrations), [5460, 5460, 5464, 0]);
    for (to, wanted) in [
        (5, SlotSelection::Number(1, Vec::new())),
        (1, SlotSelection::Number(9999, vec![id(2)])),
    ] {
        assert!(reshard(&scene.observations, &id(to), &wanted).is_err());
    }
}

#[test]
fn the_successor_of_the_receiver_gets_the_remaining_slots() {
    let mut scene = Scene::healthy();
    let before = scene.observations.clone();
    let begun = reshard(&before, &id(1), &SlotSelection::Number(10, vec![id(2)])).unwrap();
    assert_eq!(resume_reshard(&before, Some(0), &begun).unwrap(), begun);
    assert_eq!(replaced_by(&[id(4)], &before), None);
    scene.follows(1, 4);
    scene.each(|view| {
        let slots = std::mem::take(&mut view.nodes.get_mut(&id(1)).unwrap().slots);
        let next = view.nodes.get_mut(&id(4)).unwrap();
        (next.slots, next.role) = (slots, Role::Master);
    });
    assert_eq!(replaced_by(&[id(4)], &scene.observations), Some(id(4)));
    let rest = resume_reshard(&scene.observations, Some(0), &begun).unwrap();
    assert_eq!((&rest[0].to, &rest[0].slots), (&id(4), &begun[0].slots));
}

#[test]
fn the_master_that_an_empty_receiver_follows_now_gets_nothing() {
    let before = with_an_empty_master().observations;
    let begun = reshard(&before, &id(4), &SlotSelection::Number(10, vec![id(2)])).unwrap();
    let refusal = resume_reshard(&Scene::healthy().observations, None, &begun)
        .unwrap_err()
        .to_string();
    assert!(refusal.contains("is not a master"), "{refusal}");
}

#[test]
fn nothing_moves_while_a_master_is_dead() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    let refused = rebalance(&scene.observations, &BTreeMap::new())
        .unwrap_err()
        .to_string();
    assert!(refused.contains("quorate redis fix"), "{refused}");
}

#[test]
fn nodes_are_found_by_address_and_by_id_prefix() {
    let scene = Scene::healthy();
    assert_eq!(find_node(&scene.observations, &address(2)), Ok(id(2)));
    assert_eq!(find_node(&scene.observations, "00000003"), Ok(id(3)));
    for name in ["0000", "", "10.9.9.9:1"] {
        assert!(find_node(&scene.observations, name).is_err(), "{name}");
    }
}

#[test]
fn an_empty_server_joins_and_replicates_the_master_that_needs_it_most() {
    let mut scene = Scene::healthy();
    let mut view = match &scene.observations[&address(5)] {
        Observation::Reachable(view) => view.clone(),
        observation => panic!("{observation}"),
    };
    let mut own = view.own_line().unwrap().clone();
    (view.id, own.id, own.role, view.keys) = (id(7), id(7), Role::Master, 0);
    view.nodes = [(id(7), own)].into();
    scene
        .observations
        .insert(address(7), Observation::Reachable(view.clone()));
    let steps = plan_join(&scene.observations, &address(7)).unwrap();
    assert!(
        matches!(&steps[..], [Step::Meet { node, .. }, Step::CopyFunctions { .. }] if *node == id(7)),
        "{steps:?}"
    );
    assert!(
        plan_join(&scene.observations, &address(5)).is_err(),
        "it belongs to the cluster already"
    );
    view.keys = 3;
    scene.observations.insert(address(7), Observation::Reachable(view));
    assert!(
        plan_join(&scene.observations, &address(7)).is_err(),
        "its keys would be lost"
    );
    // Master 2 has lost its replica.
    scene.observations.insert(address(5), Observation::ConnectionRefused);
    let step = plan_replication(&scene.observations, &id(7), None).unwrap();
    assert_eq!(step.to_string(), format!("{} follows {}", id(7), id(2)));
    assert!(
        plan_replication(&scene.observations, &id(7), Some(&id(4))).is_err(),
        "a replica cannot be followed"
    );
}

#[test]
fn a_removed_node_is_forgotten_by_all_and_orphans_no_replica() {
    let scene = Scene::healthy();
    assert!(plan_removal(&scene.observations, &id(1)).is_err(), "it has slots");
    let steps = plan_removal(&scene.observations, &id(4)).unwrap();
    assert!(matches!(steps[0], Step::Reset { .. }));
    assert_eq!(steps.len(), 6, "{steps:?}");
    let mut scene = with_an_empty_master();
    scene.view(5, |view| {
        view.nodes.get_mut(&id(5)).unwrap().role = Role::Replica { of: id(4) }
    });
    let steps = plan_removal(&scene.observations, &id(4)).unwrap();
    assert!(
        matches!(&steps[0], Step::Replicate { node, .. } if *node == id(5)),
        "{steps:?}"
    );
}

#[test]
fn the_replica_of_a_silent_master_is_not_emptied() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    assert!(
        plan_removal(&scene.observations, &id(4))
            .unwrap_err()
            .to_string()
            .contains("only copy")
    );
    assert!(plan_removal(&scene.observations, &id(5)).is_ok());
}

/// Three machines have two servers each, as in Kubernetes: every address differs, and only the announced names identify
/// the machine.
#[test]
fn a_replica_is_on_another_machine_than_its_master() {
    let machine = |nth: usize| Some(format!("machine{}", nth % 3));
    let mut scene = Scene::healthy();
    for nth in 1..=6 {
        scene.each(|view| view.nodes.get_mut(&id(nth)).unwrap().host = machine(nth));
    }
    // Node 4 replicates node 1, which is on the same machine, and so on.
    let found = quorate_planner::redis::examine(&scene.observations);
    let codes: Vec<&str> = found.findings.iter().map(|finding| finding.code.as_str()).collect();
    assert_eq!(codes, ["shard.one_host"; 3]);
    let swap: Vec<String> = found.steps().map(ToString::to_string).collect();
    assert_eq!(
        swap,
        ["00000004 follows 00000002", "00000005 follows 00000001"],
        "one swap at a time"
    );
    // As after `create`: three masters with slots, and three empty ones that are to become replicas.
    scene.each(|view| {
        for nth in 4..=6 {
            view.nodes.get_mut(&id(nth)).unwrap().role = Role::Master;
        }
        if view.id > id(3) {
            view.keys = 0;
        }
    });
    let found = quorate_planner::redis::examine(&scene.observations);
    let follows: Vec<_> = found.steps().collect();
    assert_eq!(follows.len(), 3, "{found:#?}");
    for step in follows {
        let Step::Replicate { node, master } = step else {
            panic!("{step}")
        };
        let of = |id: &NodeId| id.as_str()[..8].parse::<usize>().unwrap();
        assert_ne!(machine(of(node)), machine(of(master)), "{step}");
    }
}

/// A migration writes to disk, and could make the shard's only server exit.
#[test]
fn no_slot_moves_while_a_disk_takes_no_writes() {
    let mut scene = with_an_empty_master();
    scene.view(1, |view| view.aof_write_failed = true);
    assert!(
        rebalance(&scene.observations, &BTreeMap::new())
            .unwrap_err()
            .to_string()
            .contains("nodes.conf")
    );
}
