//! Where data could be lost: the policies, rival claims, and the write fence.

use quorate_model::redis::{FailureFlag, NodeTable, Observation, Policy, Role, SlotSet};
use quorate_planner::redis::{examine_declared, is_shard_reassigned, may_write_alone, successor_of};

use super::scene::{Scene, address, id};
use super::{codes, steps};

fn as_cache(scene: &Scene) -> Vec<String> {
    let found = examine_declared(&scene.observations, 6, Policy::Cache);
    found.steps().map(ToString::to_string).collect()
}

/// Makes node `nth` claim these slots with the highest epoch.
fn claims(scene: &mut Scene, nth: usize, slots: &str) {
    scene.view(nth, |view| {
        let own = view.nodes.get_mut(&id(nth)).unwrap();
        (own.role, own.slots, own.config_epoch) = (Role::Master, slots.parse().unwrap(), 9);
    });
}

#[test]
fn only_a_cache_reassigns_a_lost_shard_and_to_a_neighbour() {
    for (master, claimant, slots) in [(1, 2, "0-5460"), (2, 1, "5461-10922"), (3, 2, "10923-16383")] {
        let mut scene = Scene::healthy();
        scene.kill(master);
        scene.kill(master + 3);
        assert_eq!(steps(&scene), Vec::<String>::new());
        let step = format!(
            "{} takes slots {slots} of {}, without their keys",
            id(claimant),
            id(master)
        );
        assert_eq!(as_cache(&scene), [step]);
    }
}

#[test]
fn a_cache_reassigns_nothing_while_the_master_may_be_alive() {
    let mut scene = Scene::healthy();
    scene.kill(4);
    scene.observations.insert(address(1), Observation::Unresponsive);
    assert_eq!(as_cache(&scene), Vec::<String>::new());
}

#[test]
fn a_replica_with_the_data_of_another_shard_never_takes_over() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    scene.view(4, |view| view.replication.replication_id = "history 1".to_owned());
    assert_eq!(codes(&scene)[0], "shard.lost");
    assert!(as_cache(&scene)[0].contains("without their keys"));
}

#[test]
fn a_partial_claim_is_withdrawn_but_a_takeover_or_migration_is_not() {
    let mut scene = Scene::healthy();
    claims(&mut scene, 2, "7 5461-10922");
    assert_eq!(steps(&scene), ["00000002 leaves slots 7 to 00000001"]);
    scene.view(1, |view| {
        view.nodes.get_mut(&id(1)).unwrap().migrating.insert(7, id(2));
    });
    assert!(!codes(&scene).contains(&"slots.contested".to_owned()));

    let mut scene = Scene::healthy();
    claims(&mut scene, 4, "0-5460");
    assert!(!codes(&scene).contains(&"slots.contested".to_owned()));
}

#[test]
fn a_master_writes_alone_only_with_a_majority_present_and_if_not_replaced() {
    let may = |change: fn(&mut Scene)| {
        let mut scene = Scene::healthy();
        change(&mut scene);
        may_write_alone(&id(1), &scene.observations)
    };
    assert!(may(|scene| scene.kill(4)));
    assert!(!may(|scene| claims(scene, 4, "0-5460")));
    assert!(!may(|scene| (3..=6).for_each(|nth| scene.kill(nth))));
    assert!(!may(
        |scene| scene.others_report(1, |line| line.failing = FailureFlag::Suspected)
    ));
    assert!(!may(
        |scene| scene.others_report(1, |line| line.slots = SlotSet::default())
    ));
}

/// The fence must stay while the successor writes its `nodes.conf`.
#[test]
fn a_silent_replica_that_has_ended_its_stream_may_be_taking_over() {
    let may = |has_stream: bool, failing: FailureFlag| {
        let mut scene = Scene::healthy();
        scene.observations.insert(address(4), Observation::Unresponsive);
        scene.others_report(4, |line| line.failing = failing);
        scene.view(1, |view| {
            view.replication.unacknowledged_s = has_stream.then(|| (address(4), 3)).into_iter().collect();
        });
        may_write_alone(&id(1), &scene.observations)
    };
    assert!(!may(false, FailureFlag::No));
    assert!(may(true, FailureFlag::No) && may(false, FailureFlag::Suspected));
}

/// The `nodes.conf` of a node of a healthy cluster.
fn known(nth: usize) -> NodeTable {
    let mut nodes = NodeTable::new();
    Scene::healthy().view(nth, |view| nodes = view.nodes.clone());
    nodes
}

/// Otherwise the server would start, receive the claim, and delete its keys.
#[test]
fn a_claim_counts_before_it_reaches_a_majority() {
    let after = |claimant: usize, slots: &str| {
        let mut scene = Scene::healthy();
        scene.kill(1);
        claims(&mut scene, claimant, slots);
        scene.observations
    };
    assert!(is_shard_reassigned(&known(1), &after(2, "0-10922")));
    assert_eq!(successor_of(&known(1)[&id(1)], &after(4, "0-5460")), Some(id(4)));
}

#[test]
fn a_claim_counts_while_its_master_does_not_answer() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    scene.kill(2);
    scene.others_report(1, |line| line.slots = SlotSet::default());
    scene.others_report(2, |line| {
        (line.slots, line.config_epoch) = ("0-10922".parse().unwrap(), 9);
    });
    assert!(is_shard_reassigned(&known(1), &scene.observations));
}

#[test]
fn data_is_quarantined_only_if_another_shard_has_all_its_slots() {
    let after = |claimant: usize, slots: &str, is_claimed: bool| {
        let mut scene = Scene::healthy();
        scene.kill(1);
        scene.others_report(1, |line| line.slots = SlotSet::default());
        scene.others_report(claimant, |line| {
            (line.role, line.slots) = (Role::Master, slots.parse().unwrap());
        });
        if is_claimed {
            claims(&mut scene, claimant, slots);
        }
        [1, 4].map(|nth| is_shard_reassigned(&known(nth), &scene.observations))
    };
    assert_eq!(after(2, "0-10922", true), [true, true]);
    assert_eq!(after(2, "0-10922", false), [false, false], "hearsay");
    assert_eq!(after(2, "1-10922", true), [false, false]);
    assert_eq!(after(4, "0-5460", true), [false, false], "its own replica");
}

/// Regression test: making all other nodes forget such a master would leave its slots without an owner.
#[test]
fn a_master_that_is_cut_off_on_the_bus_is_not_taken_for_one_that_is_back() {
    let mut scene = Scene::healthy();
    scene.others_report(1, |line| {
        (line.failing, line.pong_unix_ms) = (FailureFlag::Confirmed, line.pong_unix_ms - 5000);
    });
    assert_eq!(
        (codes(&scene), steps(&scene)),
        (vec!["master.isolated".to_owned()], vec![])
    );
}

#[test]
fn a_stale_replica_is_barred_until_it_is_in_sync_and_that_of_an_empty_shard_is_not() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    scene.view(4, |view| view.replication.down_ms = Some(60_000));
    assert_eq!(steps(&scene), ["00000004 is barred from Redis's own elections"]);
    scene.view(4, |view| (view.keys, view.replication.offset) = (0, 0));
    assert_eq!(steps(&scene), Vec::<String>::new());

    let mut scene = Scene::healthy();
    scene.view(4, |view| view.replication.barred = true);
    assert_eq!(steps(&scene), ["00000004 may be elected again"]);
    scene.view(1, |view| view.replication.unacknowledged_s = [(address(4), 2)].into());
    assert_eq!(steps(&scene), Vec::<String>::new(), "its stream drops all packets");
}

/// Otherwise Valkey could elect it, and the master's agent would then kill the only server with all data.
#[test]
fn a_stale_replica_is_barred_while_its_master_is_only_silent() {
    for (behind_ms, bars) in [(0, 0), (5000, 1)] {
        let mut scene = Scene::healthy();
        scene.observations.insert(address(1), Observation::Unresponsive);
        scene.view(4, |view| {
            (view.replication.behind_bytes, view.replication.behind_ms) = (Some(9), Some(behind_ms));
        });
        assert!(codes(&scene).contains(&"master.quiet".to_owned()));
        assert_eq!(
            steps(&scene),
            vec!["00000004 is barred from Redis's own elections"; bars]
        );
    }
}

#[test]
fn a_replica_that_lacks_writes_does_not_take_over_while_another_one_is_silent() {
    for (lacks, other, takes_over) in [
        (787, Observation::Unresponsive, false),
        (0, Observation::Unresponsive, true),
        (787, Observation::ConnectionRefused, true),
    ] {
        let mut scene = Scene::healthy();
        scene.others_report(5, |line| line.role = Role::Replica { of: id(1) });
        scene.kill(1);
        scene.observations.insert(address(5), other);
        scene.view(4, |view| view.replication.behind_bytes = Some(lacks));
        let is_takeover = |step: &String| step.contains("takes over");
        assert_eq!(steps(&scene).iter().any(is_takeover), takes_over, "{lacks}");
    }
}

/// `quorate redis fix` must not promote a replica that the supervisors have barred.
#[test]
fn a_barred_replica_is_not_promoted_by_a_supervisor_that_never_saw_its_master() {
    let mut scene = Scene::healthy();
    scene.kill(1);
    assert!(codes(&scene).contains(&"master.dead".to_owned()));
    scene.view(4, |view| view.replication.barred = true);
    assert_eq!(codes(&scene), ["shard.lost"]);
    scene.view(4, |view| view.replication.link_up = true);
    assert_eq!(
        codes(&scene),
        ["shard.lost"],
        "a stream that drops all packets does not end"
    );
}

/// Barring the healthy replica would make it synchronize from a master that has lost its last second of writes.
#[test]
fn a_former_replica_that_leads_another_shard_does_not_make_the_present_one_foreign() {
    let mut scene = Scene::healthy();
    scene.view(2, |view| {
        view.replication.previous_history = Some(("history 0".to_owned(), 500));
    });
    scene.kill(1);
    let takes_over = |scene: &Scene| steps(scene).iter().any(|step| step.contains("takes over"));
    assert!(!takes_over(&scene), "the shard of that replication ID is unknown");
    scene.view(4, |view| view.replication.behind_ms = Some(0));
    assert!(takes_over(&scene));
}

#[test]
fn an_unanswered_ping_shortens_the_wait_for_a_lost_machine_only() {
    let gone = Observation::Unreachable {
        why: "no route".to_owned(),
    };
    for (observation, pong_ms_ago, pinged_ms_ago, expected) in [
        (&gone, 1500, Some(1100), "master.dead"),
        (&gone, 1500, Some(900), "master.quiet"),
        (&gone, 1500, None, "master.quiet"),
        (&gone, 500, Some(1100), "master.quiet"),
        (&Observation::Unresponsive, 1500, Some(1100), "master.quiet"),
    ] {
        let mut scene = Scene::healthy();
        scene.observations.insert(address(1), observation.clone());
        scene.others_report(1, |line| line.pong_unix_ms -= pong_ms_ago - 500);
        scene.view(2, |view| {
            view.nodes.get_mut(&id(1)).unwrap().pinged_unix_ms = pinged_ms_ago.map_or(0, |ms| view.at_unix_ms - ms);
        });
        assert_eq!(
            codes(&scene),
            [expected],
            "{observation}, {pong_ms_ago}, {pinged_ms_ago:?}"
        );
    }
}

/// `status` must report it, and `explain` must not name a successor that cannot take over.
#[test]
fn a_replica_whose_stream_drops_all_packets_is_reported_and_is_no_successor() {
    for (seconds, expected, successors) in [(1, vec![], 3), (19, vec!["replica.cut"], 2)] {
        let mut scene = Scene::healthy();
        scene.view(1, |view| {
            view.replication.unacknowledged_s = [(address(4), seconds)].into();
        });
        assert_eq!(codes(&scene), expected);
        let shards = examine_declared(&scene.observations, 6, Policy::Store).shards;
        assert_eq!(
            shards.iter().filter(|shard| shard.successor.is_some()).count(),
            successors
        );
    }
}
