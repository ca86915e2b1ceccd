//! Scripted Redis scenarios. Nodes 0 to 2 begin as masters, and node 3 is the replica of node 0.

use quorate_model::cluster::JobState;
use quorate_model::redis::Policy;
use quorate_sim::redis::model::id;
use quorate_sim::redis::{Fault, Redis, Sabotage, Setup};
use quorate_sim::tier::{CLIENT, Cluster, Options, SECOND, VOTERS, World, host};
use quorate_supervisor::runner::Operation;

use crate::script::{OPTIONS, accepted, breaks, check, events, recovers, transfer, within};

type Run = World<Redis>;
type Script = fn(Option<Sabotage>) -> Run;

const MASTER: usize = 0;
const REPLICA: usize = 3;

/// Each bug, the invariant that it breaks, and a script that passes without it.
pub(crate) const PLANTED: [(Sabotage, &str, Script); 7] = [
    (
        Sabotage::EligibilityInMemory,
        "stale-promotion",
        restart_supervisors_during_lag,
    ),
    (Sabotage::BarsNotSet, "stale-promotion", restart_supervisors_during_lag),
    (Sabotage::PauseIgnored, "pause", crash_during_pause),
    (Sabotage::OrdersIgnored, "pause", crash_during_pause),
    (Sabotage::LossBeforeCommit, "commit-first", lose_cache_shard),
    (Sabotage::StartGateSkipped, "lost-write", lose_data_without_supervisors),
    (Sabotage::AcknowledgesEarly, "lost-write", isolate_master_with_client),
];

fn start(sabotage: Option<Sabotage>) -> Run {
    Redis::start(
        OPTIONS,
        Setup {
            sabotage,
            ..Setup::default()
        },
    )
}

/// Redis holds no election of its own during the test.
fn without_elections(sabotage: Option<Sabotage>) -> Run {
    Redis::start(
        OPTIONS,
        Setup {
            node_timeout_ms: 60_000,
            sabotage,
            ..Setup::default()
        },
    )
}

fn owners(world: &Run) -> Vec<usize> {
    world.cluster.model().claimants(0)
}

fn is_shard_lost(world: &Run) -> bool {
    let status = world.tier.snapshot().and_then(|it| it.status);
    owners(world).is_empty() && status.is_some_and(|it| it.findings.iter().any(|it| it.code.as_str() == "shard.lost"))
}

fn lag_then_lose_master(world: &mut Run) {
    world.inject(REPLICA, Fault::FreezeMachine);
    world.run_for(10 * SECOND);
    world.inject(MASTER, Fault::Kill);
}

fn restart_supervisors_during_lag(sabotage: Option<Sabotage>) -> Run {
    let mut world = start(sabotage);
    lag_then_lose_master(&mut world);
    world.tier.restart_all(SECOND);
    world.run_for(2 * SECOND);
    world.inject(REPLICA, Fault::Restore);
    world.run_for(6 * SECOND);
    world
}

#[test]
fn a_stale_replica_is_not_promoted_after_all_supervisors_restart() {
    let mut world = restart_supervisors_during_lag(None);
    check(&world, is_shard_lost(&world) && events(&world, "outage_began") == 1);
    recovers(&mut world);
    assert_eq!(owners(&world), [MASTER]);
}

#[test]
fn no_empty_supervisor_promotes_a_stale_replica() {
    // Each one alone, and then all three in turn, before any has had the chance to bar the replica.
    for replaced in [0..1, 1..2, 2..3, 0..VOTERS] {
        let mut world = start(None);
        lag_then_lose_master(&mut world);
        replaced.clone().for_each(|at| world.replace_supervisor(at));
        world.inject(REPLICA, Fault::Restore);
        world.run_for(7 * SECOND);
        check(
            &world,
            is_shard_lost(&world) && world.tier.leader() == Some(replaced.end - 1),
        );
    }
}

#[test]
fn no_wrong_clock_delays_a_failover() {
    for (node, offset_ms) in [(1, 5000), (REPLICA, -5000), (REPLICA, 5000), (4, 86_400_000)] {
        for fault in [Fault::Kill, Fault::FreezeMachine] {
            let mut world = without_elections(None);
            world.shift_clock(node, offset_ms);
            world.run_for(2 * SECOND);
            world.inject(MASTER, fault);
            within(&mut world, 8, |world| owners(world) == [REPLICA]);
        }
    }
}

#[test]
fn lag_that_only_followers_observe_is_committed() {
    let mut world = start(None);
    world
        .tier
        .partition(&[world.tier.leader().unwrap()], &[host(MASTER)], 10 * SECOND);
    lag_then_lose_master(&mut world);
    check(&world, world.tier.record().state.lagging.contains(&id(REPLICA)));
}

#[test]
fn lag_from_the_rollback_window_is_imported() {
    let mut world = Redis::start(
        Options {
            rollback_window: true,
            ..OPTIONS
        },
        Setup::default(),
    );
    lag_then_lose_master(&mut world);
    check(&world, !world.tier.snapshot().unwrap().is_replicated);
    world.tier.end_rollback_window();
    world.run_for(2 * SECOND);
    world.tier.restart_all(0);
    world.inject(REPLICA, Fault::Restore);
    world.run_for(6 * SECOND);
    check(&world, is_shard_lost(&world));
}

#[test]
fn two_masters_on_a_frozen_host_are_replaced_without_waiting_for_the_node_timeout() {
    let mut world = without_elections(None);
    world.inject(MASTER, Fault::FreezeMachine);
    world.inject(MASTER + 1, Fault::FreezeMachine);
    within(&mut world, 6, |world| {
        owners(world) == [REPLICA] && world.cluster.model().claimants(2) == [REPLICA + 1]
    });
    recovers(&mut world);
}

fn crash_during_pause(sabotage: Option<Sabotage>) -> Run {
    let mut world = without_elections(sabotage);
    let request = world.tier.submit(Operation::Pause { duration: None });
    accepted(&mut world, request);
    world.replace_supervisor(0);
    world.run_for(2 * SECOND);
    world.inject(MASTER, Fault::Kill);
    world.inject(1, Fault::Freeze);
    world.inject(2, Fault::Crash);
    world.run_for(4 * SECOND);
    world
}

#[test]
fn a_pause_binds_supervisors_and_agents() {
    let mut world = crash_during_pause(None);
    check(&world, world.cluster.repairs() == 0);
    world.tier.submit(Operation::Resume);
    within(&mut world, 8, |world| owners(world) == [REPLICA]);
    recovers(&mut world);
}

#[test]
fn manual_repair_binds_agents_while_the_supervisors_are_down() {
    for automatic in [true, false] {
        let mut world = without_elections(None);
        (0..VOTERS).for_each(|at| world.tier.reconfigure(at, |spec| spec.automatic = automatic));
        world.run_for(3 * SECOND);
        world.tier.restart_all(60 * SECOND);
        world.inject(MASTER, Fault::LoseData);
        world.run_for(5 * SECOND);
        check(&world, owners(&world) == Vec::from_iter(automatic.then_some(REPLICA)));
    }
}

#[test]
fn the_majority_overrules_the_leaders_configuration() {
    let mut world = without_elections(None);
    (1..VOTERS).for_each(|at| world.tier.reconfigure(at, |spec| spec.automatic = false));
    within(&mut world, 3, |world| !world.tier.record().spec.automatic);
    world.inject(MASTER, Fault::Kill);
    for leader in 0..VOTERS {
        world.tier.elect(leader);
        world.run_for(2 * SECOND);
        check(&world, world.tier.leader() == Some(leader) && owners(&world).is_empty());
        assert_eq!(
            world.tier.snapshot().unwrap().findings[0].code.as_str(),
            "config.differs"
        );
    }
    world.tier.reconfigure(1, |spec| spec.automatic = true);
    within(&mut world, 8, |world| owners(world) == [REPLICA]);
}

#[test]
fn a_job_survives_a_leader_change_and_its_events_survive_all_supervisors() {
    let mut world = start(None);
    let request = world.reshard(2, MASTER);
    let job = accepted(&mut world, request).job.unwrap();
    within(&mut world, 2, |world| world.cluster.model().is_migrating());
    transfer(&mut world);
    within(&mut world, 8, |world| {
        world.tier.record().jobs[&job].state == JobState::Succeeded
    });
    world.inject(MASTER, Fault::Kill);
    within(&mut world, 8, |world| world.cluster.model().claimants(2) == [REPLICA]);
    recovers(&mut world);
    (0..VOTERS).for_each(|at| world.replace_supervisor(at));
    world.run_for(2 * SECOND);
    check(
        &world,
        ["job_started", "job_succeeded", "takeover"].map(|kind| events(&world, kind)) == [1; 3],
    );
}

#[test]
fn the_status_stays_current_during_a_long_repair() {
    let mut world = start(None);
    world.inject(MASTER, Fault::AbandonMigration);
    within(&mut world, 6, |world| world.cluster.is_repairing());
    for _ in 0..3 {
        world.run_for(SECOND);
        let age_ms = world
            .tier
            .unix()
            .0
            .saturating_sub(world.tier.snapshot().unwrap().status.unwrap().at_unix_ms);
        check(&world, world.cluster.is_repairing() && age_ms < 500);
    }
    recovers(&mut world);
}

fn lose_cache_shard(sabotage: Option<Sabotage>) -> Run {
    let mut world = Redis::start(
        OPTIONS,
        Setup {
            policy: Policy::Cache,
            sabotage,
            ..Setup::default()
        },
    );
    world.inject(MASTER, Fault::Kill);
    world.inject(REPLICA, Fault::Kill);
    world.run_until(8 * SECOND, |world| !owners(world).is_empty());
    world
}

#[test]
fn a_cache_gives_up_a_lost_shard_after_a_commit() {
    let world = lose_cache_shard(None);
    check(
        &world,
        owners(&world).len() == 1 && events(&world, "loss_approved") == 1,
    );
}

fn lose_data_without_supervisors(sabotage: Option<Sabotage>) -> Run {
    let mut world = start(sabotage);
    world.tier.restart_all(5 * SECOND);
    world.inject(MASTER, Fault::LoseData);
    world.run_for(5 * SECOND);
    world
}

fn isolate_master_with_client(sabotage: Option<Sabotage>) -> Run {
    let mut world = start(sabotage);
    let others = Vec::from_iter((0..host(6)).filter(|host| *host != CLIENT));
    world.tier.partition(&[host(MASTER)], &others, 6 * SECOND);
    world.run_for(9 * SECOND);
    world
}

#[test]
fn replicated_writes_survive_a_lost_disk_and_a_split_brain() {
    for mut world in [lose_data_without_supervisors(None), isolate_master_with_client(None)] {
        recovers(&mut world);
        check(&world, owners(&world) == [REPLICA]);
    }
}

#[test]
fn every_planted_bug_breaks_its_invariant() {
    for (sabotage, invariant, script) in PLANTED {
        println!("{sabotage:?}");
        breaks(&script(Some(sabotage)), invariant);
    }
}
