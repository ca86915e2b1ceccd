//! Tests of the Redis planner: the findings and repairs that follow from a poll of three masters and three replicas.

#![expect(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on stops")]

mod acl;
mod addresses;
mod audit;
mod clocks;
mod evacuation;
mod layout;
mod loss;
mod map;
mod migrations;
mod recovery;
mod scene;
mod starts;
mod users;

use quorate_model::Moment;
use quorate_model::redis::{
    ConflictWinner, FailureFlag, Observation, PendingRepairs, Policy, Repair, RepairVote, Role, SlotSet, Step,
};
use quorate_planner::redis::Grace;

use scene::{Scene, id};

/// The codes of all findings.
fn codes(scene: &Scene) -> Vec<String> {
    let found = quorate_planner::redis::examine(&scene.observations);
    found
        .findings
        .into_iter()
        .map(|finding| finding.finding.code.to_string())
        .collect()
}

fn steps(scene: &Scene) -> Vec<String> {
    let found = quorate_planner::redis::examine(&scene.observations);
    found.steps().map(ToString::to_string).collect()
}

#[test]
fn a_healthy_cluster_has_no_finding() {
    let scene = Scene::healthy();
    let found = quorate_planner::redis::examine(&scene.observations);
    assert_eq!(found.findings, []);
    assert_eq!((found.served_slots, found.shards.len()), (16_384, 3));
    assert!(found.shards.iter().all(|shard| shard.replicas.len() == 1));
}

#[test]
fn the_replica_of_a_dead_master_takes_over() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    assert_eq!(codes(&scene), ["master.dead"]);
    assert_eq!(steps(&scene), [format!("{} takes over from {}", id(4), id(1))]);
}

/// After a restart of all nodes it waits for up to five seconds, and its clients are refused until then.
#[test]
fn a_master_that_reports_the_cluster_down_serves_nothing() {
    let mut scene = Scene::healthy();
    scene.view(1, |view| view.cluster_ok = false);
    assert_eq!(codes(&scene), ["master.hesitates"]);
    assert!(steps(&scene).is_empty());
    let found = quorate_planner::redis::examine(&scene.observations);
    assert_eq!(found.served_slots, 16_384 - 5461);
}

/// Without a majority of masters, Redis cannot elect a replica and never recovers by itself.
#[test]
fn two_of_three_masters_are_replaced_at_once() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    scene.kill(2);
    assert_eq!(codes(&scene), ["master.dead", "master.dead"]);
    assert_eq!(steps(&scene).len(), 2);
}

#[test]
fn a_supervisor_that_sees_less_than_half_does_nothing() {
    let mut scene = Scene::healthy();
    for nth in [1, 2, 3, 4] {
        scene
            .observations
            .insert(scene::address(nth), Observation::Unresponsive);
    }
    assert_eq!(codes(&scene), ["view.partial"]);
    assert!(steps(&scene).is_empty());
}

/// Valkey replicas inherit their master's migration flags, and keep them after it is replaced. Only a master can clear
/// them.
#[test]
fn a_replica_that_still_expects_a_slot_is_cleared_by_its_master() {
    let mut scene = Scene::healthy();
    scene.view(4, |view| {
        let own = view.nodes.get_mut(&id(4)).unwrap();
        own.importing.insert(16_000, id(2));
    });
    assert_eq!(codes(&scene), ["slot.open"]);
    let found = quorate_planner::redis::examine(&scene.observations);
    let cleared = Step::SetStable {
        node: id(1),
        slot: 16_000,
    };
    assert_eq!(found.steps().collect::<Vec<_>>(), [&cleared]);
}

/// A firewall between the observer and the master is no reason to replace it.
#[test]
fn a_master_that_others_reach_is_left_alone() {
    for observation in [Observation::ConnectionRefused, Observation::Unresponsive] {
        let mut scene = Scene::healthy();
        scene.observations.insert(scene::address(1), observation);
        assert_eq!(codes(&scene), ["master.quiet"]);
        assert!(steps(&scene).is_empty());
    }
}

/// Connections to a machine without power stay open for a while, and Redis itself waits for its node timeout.
#[test]
fn a_master_whose_machine_is_gone_is_replaced_once_no_node_has_contact() {
    let mut scene = Scene::healthy();
    let why = "no connection within 500ms".to_owned();
    scene
        .observations
        .insert(scene::address(1), Observation::Unreachable { why });
    assert_eq!(codes(&scene), ["master.quiet"]);
    scene.others_report(1, |line| line.pong_unix_ms -= 3000);
    assert_eq!(codes(&scene), ["master.dead"]);
    scene.view(2, |view| view.nodes.get_mut(&id(1)).unwrap().pong_unix_ms += 2000);
    assert_eq!(codes(&scene), ["master.quiet"]);
}

/// `redis-cli --cluster del-node` leaves it running.
#[test]
fn a_removed_node_does_not_block_repairs() {
    let mut scene = Scene::healthy();
    scene.others_forget(6);
    scene.view(6, |view| {
        view.nodes.retain(|other, _| *other == id(6));
        view.nodes.get_mut(&id(6)).unwrap().role = Role::Master;
        (view.keys, view.replication.source, view.replication.link_up) = (0, None, false);
    });
    scene.kill(1);
    assert!(codes(&scene).contains(&"master.dead".to_owned()), "{:?}", codes(&scene));
}

#[test]
fn a_script_that_runs_is_proof_of_life() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    let why = "BUSY Redis is busy running a script".to_owned();
    scene.observations.insert(scene::address(1), Observation::Busy { why });
    assert_eq!(codes(&scene), ["master.quiet"]);
}

#[test]
fn a_replica_without_the_data_never_takes_over() {
    type Change = fn(&mut quorate_model::redis::View);
    let ineligible: [(Change, &str); 4] = [
        (|view| view.replication.syncing = true, "initial full sync"),
        (|view| (view.replication.offset, view.keys) = (0, 0), "never in sync"),
        (|view| view.replication.down_ms = Some(60_000), "lacks the last"),
        (
            |view| view.nodes.get_mut(&id(1)).unwrap().slots = "".parse().unwrap(),
            "serves any slots",
        ),
    ];
    for (change, why) in ineligible {
        let mut scene = Scene::healthy();
        scene.kill(1);
        scene.view(4, change);
        let found = quorate_planner::redis::examine(&scene.observations);
        assert!(
            found.steps().all(|step| matches!(step, Step::SetBarred { .. })),
            "{found:#?}"
        );
        let Repair::Operator { remedy } = &found.findings[0].repair else {
            panic!("{found:#?}");
        };
        assert!(remedy.contains(why), "{remedy}");
    }
}

/// A second crash within seconds: the restarted master has no writes under its new replication ID yet.
#[test]
fn a_replica_with_all_data_takes_over_under_a_new_replication_id() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    scene.view(4, |view| view.replication.offset = 0);
    assert_eq!(steps(&scene), [format!("{} takes over from {}", id(4), id(1))]);
}

#[test]
fn the_replica_with_the_higher_offset_takes_over() {
    let mut scene = Scene::healthy();
    scene.follows(5, 1);
    scene.kill(1);
    scene.view(4, |view| view.replication.offset = 900);
    assert!(steps(&scene).contains(&format!("{} takes over from {}", id(5), id(1))));
    scene.view(4, |view| "other".clone_into(&mut view.replication.replication_id));
    assert!(
        !steps(&scene).iter().any(|step| step.contains("takes over")),
        "offsets of different replication IDs"
    );
}

#[test]
fn a_master_that_is_back_is_introduced_again() {
    let mut scene = Scene::healthy();
    scene.others_report(1, |line| line.failing = FailureFlag::Confirmed);
    assert_eq!(codes(&scene), ["master.back"]);
    let steps = steps(&scene);
    assert_eq!(steps.len(), 8, "all but its replica forget it, and then meet it");
    assert!(steps[3].contains("forgets") && steps[4].contains("meets"));
    scene.each(|view| view.valkey = true);
    assert!(self::steps(&scene).is_empty(), "Valkey propagates CLUSTER FORGET");
}

#[test]
fn nodes_that_came_back_at_other_addresses_all_meet() {
    let mut scene = Scene::healthy();
    scene.restart_at_other_addresses();
    let steps = steps(&scene);
    assert!(codes(&scene).contains(&"node.unknown".to_owned()));
    assert_eq!(steps.iter().filter(|step| step.contains("meets")).count(), 30);
}

#[test]
fn a_node_that_most_forgot_meets_them_again() {
    let mut scene = Scene::healthy();
    scene.others_forget(4);
    assert_eq!(codes(&scene), ["node.unknown"]);
    assert_eq!(steps(&scene).len(), 5);
}

/// Two clusters that meet become one, and half of the data is deleted.
#[test]
fn nodes_of_two_clusters_never_meet() {
    let (mut scene, mut other) = (Scene::healthy(), Scene::healthy());
    other.become_other_cluster();
    let both = scene.observations.clone().into_iter().chain(other.observations);
    scene.observations = both.collect();
    assert_eq!(codes(&scene), ["cluster.two"]);
    assert!(steps(&scene).is_empty());
}

/// A backup is started for inspection while the original node is running.
#[test]
fn a_copy_of_a_node_stops_everything() {
    let mut scene = Scene::healthy();
    let copy = scene.observations[&scene::address(1)].clone();
    scene.observations.insert("10.9.9.9:6379".to_owned(), copy);
    assert_eq!(codes(&scene), ["node.twice"]);
    assert!(steps(&scene).is_empty());
}

#[test]
fn a_replica_that_copies_from_an_old_address_is_repointed() {
    let mut scene = Scene::healthy();
    scene.view(4, |view| {
        view.replication.link_up = false;
        view.replication.source = Some("10.0.0.9:6379".to_owned());
    });
    assert_eq!(codes(&scene), ["replica.astray"]);
    assert_eq!(steps(&scene), [format!("{} follows {}", id(4), id(1))]);
}

/// It restarted at its own address with an empty directory. Redis reports no failure, but no node serves the slots.
#[test]
fn an_obsolete_node_id_is_replaced_and_then_forgotten() {
    let mut scene = Scene::healthy();
    scene.restart_with_new_id(1);
    assert_eq!(steps(&scene)[0], format!("{} takes over from {}", id(4), id(1)));
    scene.kill(1);
    let mut scene = Scene::healthy();
    scene.restart_with_new_id(4);
    assert!(codes(&scene).contains(&"node.ghost".to_owned()), "{:?}", codes(&scene));
    assert!(steps(&scene).iter().any(|step| step.contains("forgets")));
    assert!(steps(&scene).contains(&format!("{} follows {}", id(9), id(1))));
}

#[test]
fn slots_that_only_their_owner_dropped_are_claimed_again() {
    let mut scene = Scene::healthy();
    scene.view(1, |view| {
        view.nodes.get_mut(&id(1)).unwrap().slots = "0-99 200-5460".parse().unwrap();
    });
    assert_eq!(codes(&scene), ["slots.given_up"]);
    assert_eq!(steps(&scene), [format!("{} claims slots 100-199", id(1))]);
}

#[test]
fn an_abandoned_migration_is_finished_or_reverted() {
    let mut scene = Scene::healthy();
    let open = |scene: &mut Scene, node, other, leaves: bool| {
        scene.view(node, |view| {
            let own = view.nodes.get_mut(&id(node)).unwrap();
            let flags = if leaves { &mut own.migrating } else { &mut own.importing };
            flags.insert(7, id(other));
        });
    };
    open(&mut scene, 1, 2, true);
    assert_eq!(steps(&scene), [format!("{} ends the migration of slot 7", id(1))]);
    open(&mut scene, 2, 1, false);
    assert_eq!(codes(&scene), ["slot.open"]);
    assert_eq!(
        steps(&scene),
        [format!("slot 7 moves on from {} to {}, with its keys", id(1), id(2))]
    );
    scene.view(1, |view| view.nodes.get_mut(&id(1)).unwrap().migrating.clear());
    assert_eq!(
        steps(&scene),
        [format!("keys of slot 7 go back from {} to {}", id(2), id(1))]
    );
}

#[test]
fn an_empty_master_becomes_the_replica_that_is_missing() {
    let mut scene = Scene::healthy();
    scene.view(4, |view| {
        let own = view.nodes.get_mut(&id(4)).unwrap();
        own.role = Role::Master;
        view.keys = 0;
    });
    let found = quorate_planner::redis::examine(&scene.observations);
    assert!(found.steps().any(|step| *step
        == Step::Replicate {
            node: id(4),
            master: id(1)
        }));
}

/// The findings that are due for automatic repair `millis` after they were first observed.
fn due_after(scene: &Scene, millis: u64) -> Vec<String> {
    due_with(Grace::default(), scene, millis)
}

fn due_with(grace: Grace, scene: &Scene, millis: u64) -> Vec<String> {
    let found = quorate_planner::redis::examine(&scene.observations);
    let mut due = PendingRepairs::default();
    let begin = Moment::from_micros(1_000_000);
    let end = begin.after(std::time::Duration::from_millis(millis));
    due.update(&found, begin);
    due.update(&found, end);
    let due = quorate_planner::redis::due(&found, &due, grace, end);
    due.map(|finding| finding.code.to_string()).collect()
}

#[test]
fn an_outage_is_repaired_at_the_second_poll_and_an_open_slot_after_30_seconds() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    assert_eq!(due_after(&scene, 0), Vec::<String>::new());
    assert_eq!(due_after(&scene, 500), ["master.dead"]);

    // A slot is being migrated.
    let mut scene = Scene::healthy();
    scene.view(1, |view| {
        view.nodes.get_mut(&id(1)).unwrap().migrating.insert(5, id(2));
    });
    assert_eq!(codes(&scene), ["slot.open"]);
    assert_eq!(due_after(&scene, 29_000), Vec::<String>::new());
    assert_eq!(due_after(&scene, 30_000), ["slot.open"]);

    let short = Grace {
        open_slot: std::time::Duration::from_secs(2),
        ..Grace::default()
    };
    assert_eq!(due_with(short, &scene, 1_900), Vec::<String>::new());
    assert_eq!(due_with(short, &scene, 2_000), ["slot.open"]);
}

/// A tool that removes a node resets it right after the others have forgotten it.
#[test]
fn a_node_that_was_forgotten_is_not_brought_back_at_once() {
    let mut scene = Scene::healthy();
    scene.others_forget(6);
    assert_eq!(codes(&scene)[0], "node.unknown");
    assert_eq!(due_after(&scene, 900), Vec::<String>::new());
    assert_eq!(due_after(&scene, 1_000), ["node.unknown"]);
}

#[test]
fn a_finding_that_flaps_between_polls_is_never_due() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    let found = quorate_planner::redis::examine(&scene.observations);
    let (begin, mut due) = (Moment::from_micros(1), PendingRepairs::default());
    due.update(&found, begin);
    due.update(&quorate_planner::redis::examine(&Scene::healthy().observations), begin);
    due.update(&found, begin.after(std::time::Duration::from_secs(5)));
    let now = begin.after(std::time::Duration::from_secs(5));
    assert_eq!(
        quorate_planner::redis::due(&found, &due, Grace::default(), now).count(),
        0
    );
}

#[test]
fn a_problem_seen_by_only_one_supervisor_is_not_repaired() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    let found = quorate_planner::redis::examine(&scene.observations);
    let finding = &found.findings[0];
    let vote = |steps: Vec<Step>| RepairVote {
        voter: "s2".into(),
        cluster: "cache".to_owned(),
        steps,
    };
    let same = vote(found.steps().cloned().collect());
    assert!(!quorate_planner::redis::has_enough_votes(finding, &[], 1));
    assert!(!quorate_planner::redis::has_enough_votes(
        finding,
        &[vote(Vec::new())],
        1
    ));
    assert!(quorate_planner::redis::has_enough_votes(
        finding,
        &[vote(Vec::new()), same],
        1
    ));
}

/// A server's state after its first start.
fn fresh(nodes: usize) -> Scene {
    let mut scene = Scene::healthy();
    for nth in 1..=nodes {
        scene.view(nth, |view| {
            view.nodes.retain(|node, _| *node == id(nth));
            let own = view.nodes.get_mut(&id(nth)).unwrap();
            (own.role, own.slots) = (Role::Master, SlotSet::default());
            view.keys = 0;
        });
    }
    scene
}

#[test]
fn empty_nodes_become_a_cluster_with_every_slot_once() {
    let addresses: Vec<String> = (1..=6).map(scene::address).collect();
    let steps = quorate_planner::redis::create(&addresses, &fresh(6).observations, 3).unwrap();
    let claimed = steps.iter().filter_map(|step| match step {
        Step::Claim { slots, .. } => Some(slots.to_string()),
        _ => None,
    });
    assert_eq!(claimed.collect::<Vec<_>>(), ["0-5460", "5461-10921", "10922-16383"]);
    let meetings = steps
        .iter()
        .filter(|step| matches!(step, Step::Meet { on, .. } if *on == id(1)));
    assert_eq!(meetings.count(), 5);
}

/// It must not need a `CLUSTER RESET` first.
#[test]
fn an_interrupted_creation_is_resumed() {
    let addresses: Vec<String> = (1..=6).map(scene::address).collect();
    let create = |slots: &str| {
        let mut scene = fresh(6);
        scene.view(1, |view| {
            view.nodes.get_mut(&id(1)).unwrap().slots = slots.parse().unwrap();
        });
        quorate_planner::redis::create(&addresses, &scene.observations, 3)
    };
    let steps = create("0-5460").unwrap();
    assert_eq!(
        steps.iter().filter(|step| matches!(step, Step::Claim { .. })).count(),
        2
    );
    assert!(create("0-99").unwrap_err().to_string().contains("belongs to a cluster"));
}

#[test]
fn a_used_node_is_refused_for_a_new_cluster() {
    let addresses: Vec<String> = (1..=6).map(scene::address).collect();
    let create = |scene: &Scene, masters| quorate_planner::redis::create(&addresses, &scene.observations, masters);
    let mut scene = fresh(6);
    scene.view(4, |view| view.keys = 7);
    assert!(
        create(&scene, 3)
            .unwrap_err()
            .to_string()
            .contains("10.0.0.4:6379 holds 7 keys")
    );
    assert!(
        create(&fresh(5), 3)
            .unwrap_err()
            .to_string()
            .contains("10.0.0.6:6379 belongs to a cluster")
    );
    assert!(create(&fresh(6), 2).unwrap_err().to_string().contains("at least 3"));
    let mut scene = fresh(6);
    scene
        .observations
        .insert(scene::address(2), Observation::ConnectionRefused);
    assert!(
        create(&scene, 3)
            .unwrap_err()
            .to_string()
            .contains("connection refused")
    );
}

/// Regression test: `check` must not report a running migration as abandoned, nor `fix` take it over.
#[test]
fn a_running_migration_is_left_alone() {
    let mut scene = Scene::healthy();
    scene.view(1, |view| {
        let own = view.nodes.get_mut(&id(1)).unwrap();
        own.migrating.insert(7, id(2));
    });
    assert_eq!(codes(&scene), ["slot.open"]);
    scene.view(1, |view| view.migration_active = true);
    assert_eq!(codes(&scene), ["slot.moving"]);
    assert!(steps(&scene).is_empty());
    let refused = quorate_planner::redis::rebalance(&scene.observations, &std::collections::BTreeMap::new())
        .unwrap_err()
        .to_string();
    assert!(refused.contains("wait until it finishes"), "{refused}");
}

/// It kept its data and lost its `nodes.conf`, so it forms a cluster of its own.
#[test]
fn a_node_that_forgot_the_cluster_does_not_block_repairs() {
    let mut scene = Scene::healthy();
    scene.restart_empty(6);
    scene.view(9, |view| {
        view.keys = 100;
        view.nodes.get_mut(&id(9)).unwrap().slots = "10923-16383".parse().unwrap();
    });
    let found = codes(&scene);
    assert!(found.contains(&"node.stray".to_owned()), "{found:?}");
    assert!(!found.contains(&"cluster.two".to_owned()), "{found:?}");
    assert!(!steps(&scene).iter().any(|step| step.contains(id(9).as_str())));
    scene.kill(1);
    assert_eq!(codes(&scene)[0], "master.dead");
}

#[test]
fn a_server_whose_disk_was_replaced_joins_again() {
    let mut scene = Scene::healthy();
    scene.restart_empty(4);
    let meets = format!("{} meets {} at {}", id(1), id(9), scene::address(4));
    assert!(steps(&scene).contains(&meets), "{:?}", steps(&scene));
    assert_eq!(due_after(&scene, 1000), Vec::<String>::new());
    assert!(due_after(&scene, 5000).contains(&"node.replaced".to_owned()));
    // Once it is a member, it replicates the master without a replica, and its old ID is forgotten.
    let mut scene = Scene::healthy();
    scene.restart_with_new_id(4);
    let follows = format!("{} follows {}", id(9), id(1));
    assert!(steps(&scene).contains(&follows), "{:?}", steps(&scene));
    // An operator removed a node on purpose, so no stale ID remains.
    let mut scene = Scene::healthy();
    scene.restart_empty(4);
    scene.others_forget(4);
    assert_eq!(codes(&scene), ["master.alone"]);
}

/// A former master follows the node that took its last slot, which may not be the master that lacks a replica.
#[test]
fn a_master_without_a_replica_gets_one_of_another_that_has_two() {
    let mut scene = Scene::healthy();
    scene.follows(4, 2);
    assert_eq!(codes(&scene), ["master.alone"]);
    assert_eq!(steps(&scene), [format!("{} follows {}", id(4), id(1))]);
    assert_eq!(
        due_after(&scene, 1_900),
        Vec::<String>::new(),
        "its own may be restarting"
    );
    assert_eq!(due_after(&scene, 2_000), ["master.alone"]);
}

/// A pod whose machine was replaced also has a new address. The old node ID must be forgotten, and the new one must
/// join.
#[test]
fn an_empty_server_at_a_new_address_replaces_the_lost_node() {
    let mut scene = Scene::healthy();
    scene.restart_empty(4);
    let elsewhere = "10.0.0.44:6379".to_owned();
    let new = scene
        .observations
        .insert(scene::address(4), Observation::ConnectionRefused)
        .unwrap();
    scene.observations.insert(elsewhere.clone(), new);
    scene.others_report(4, |line| {
        (line.connected, line.address) = (false, Some(scene::address(4)));
    });
    let meets = format!("{} meets {} at {elsewhere}", id(1), id(9));
    assert!(steps(&scene).contains(&meets), "{:?}", steps(&scene));

    // It has joined, so the declared number of servers is reachable.
    let mut scene = Scene::healthy();
    scene.restart_with_new_id(4);
    scene.others_report(4, |line| line.address = Some("10.0.0.44:6379".to_owned()));
    scene.others_report(9, |line| line.role = Role::Replica { of: id(1) });
    let steps = |declared| {
        let found = quorate_planner::redis::examine_declared(&scene.observations, declared, Policy::Store);
        found.steps().map(ToString::to_string).collect::<Vec<_>>()
    };
    let forgets = format!("{} forgets {}", id(1), id(4));
    assert!(steps(6).contains(&forgets), "{:?}", steps(6));
    assert!(!steps(7).contains(&forgets), "one is missing");
}

#[test]
fn unowned_slots_go_to_the_node_that_has_their_keys() {
    let mut scene = Scene::healthy();
    let lost: SlotSet = "100-199".parse().unwrap();
    scene.each(|view| {
        view.nodes.get_mut(&id(1)).unwrap().slots = "0-99 200-5460".parse().unwrap();
    });
    assert_eq!(codes(&scene), ["slots.unowned"]);
    assert_eq!(steps(&scene), [format!("{} claims slots 100-199", id(1))]);
    scene.view(2, |view| view.stranded_slots = "150".parse().unwrap());
    let expected = [
        format!("{} claims slots 100-149 151-199", id(1)),
        format!("{} claims slots 150", id(2)),
    ];
    assert_eq!(steps(&scene), expected);
    // Two that have keys, and one that may have some.
    scene.view(1, |view| view.stranded_slots = lost.clone());
    assert!(steps(&scene).is_empty());
    scene.view(1, |view| view.stranded_slots = SlotSet::default());
    scene.kill(6);
    assert!(steps(&scene).is_empty());
}

#[test]
fn a_full_master_is_found_and_gets_no_more_slots() {
    use quorate_planner::redis::{SlotSelection, reshard};
    let mut scene = Scene::healthy();
    scene.view(1, |view| view.write_refusal = Some("it is full".to_owned()));
    assert_eq!(codes(&scene), ["master.refuses"]);
    let few = |from| SlotSelection::Number(10, vec![id(from)]);
    let refusal = reshard(&scene.observations, &id(1), &few(2)).unwrap_err().to_string();
    assert!(refusal.contains("it is full"), "{refusal}");
    assert_eq!(reshard(&scene.observations, &id(2), &few(1)).unwrap().len(), 1);
}

/// Regression test: otherwise the new master reports migrated keys as missing, and the target refuses the slot.
#[test]
fn a_successor_during_a_slot_migration_learns_of_it() {
    let mut scene = Scene::healthy();
    scene.view(2, |view| {
        let own = view.nodes.get_mut(&view.id).unwrap();
        own.importing.insert(7, id(1));
    });
    assert!(
        !codes(&scene).contains(&"slot.torn".to_owned()),
        "the migration has just begun"
    );
    scene.follows(1, 4);
    scene.each(|view| {
        let slots = std::mem::take(&mut view.nodes.get_mut(&id(1)).unwrap().slots);
        let next = view.nodes.get_mut(&id(4)).unwrap();
        (next.slots, next.role) = (slots, Role::Master);
    });
    assert!(codes(&scene).contains(&"slot.torn".to_owned()), "{:?}", codes(&scene));
    let learns = format!("{} learns that keys of slot 7 have left for {}", id(4), id(2));
    assert!(steps(&scene).contains(&learns), "{:?}", steps(&scene));
    let winner = |scene: &Scene| {
        let findings = quorate_planner::redis::examine(&scene.observations).findings;
        let mut steps = findings.iter().flat_map(|finding| finding.steps()).cloned();
        steps.find_map(|step| match step {
            Step::FinishMigration { winner, .. } => Some(winner),
            _ => None,
        })
    };
    assert_eq!(
        winner(&scene),
        Some(ConflictWinner::Target),
        "migrated keys may have been created again"
    );
    assert_eq!(
        quorate_planner::redis::examine(&scene.observations).served_slots,
        16_383
    );
    // The state after a takeover by a supervisor.
    scene.view(4, |view| {
        let own = view.nodes.get_mut(&view.id).unwrap();
        own.migrating.insert(7, id(2));
    });
    assert_eq!(winner(&scene), Some(ConflictWinner::Source));
    assert!(
        steps(&scene).contains(&learns),
        "the other node still lists the old master as the owner"
    );
}
