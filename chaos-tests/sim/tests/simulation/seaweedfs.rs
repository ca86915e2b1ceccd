//! Scripted SeaweedFS scenarios. By default there are four servers, and volume 4 is on servers 0 and 1.

use quorate_model::FindingCode;
use quorate_model::cluster::JobState;
use quorate_model::seaweedfs::{FailureDomain, Goal, Policy, PolicyFile};
use quorate_sim::seaweedfs::model::address;
use quorate_sim::seaweedfs::{Fault, Sabotage, Seaweedfs, Setup};
use quorate_sim::tier::{Cluster, Options, SECOND, VOTERS, World, host};
use quorate_supervisor::runner::Operation;

use crate::script::{OPTIONS, accepted, breaks, check, events, recovers, transfer, within};

type Run = World<Seaweedfs>;
type Script = fn(Option<Sabotage>) -> Run;

const VOLUME: u32 = 4;

/// Each bug, the invariant that it breaks, and a script that passes without it.
pub(crate) const PLANTED: [(Sabotage, &str, Script); 8] = [
    (Sabotage::InventoryInMemory, "lost-volume", lose_volume_then_supervisor),
    (
        Sabotage::FencesInMemory,
        "write-fence",
        restart_supervisors_after_repair,
    ),
    (Sabotage::RemovalBeforeCommit, "commit-first", return_after_repair),
    (Sabotage::CancelIgnored, "lock-release", depose_leader_during_copy),
    (Sabotage::PauseIgnored, "pause", fail_during_pause),
    (Sabotage::OrdersIgnored, "pause", fail_during_pause),
    (Sabotage::ProbeNotSynced, "slow-disk", slow_down_one_disk),
    (Sabotage::LossNotCounted, "bad-link", break_one_link),
];

fn start(sabotage: Option<Sabotage>) -> Run {
    Seaweedfs::start(
        OPTIONS,
        Setup {
            sabotage,
            ..Setup::default()
        },
    )
}

fn holders(world: &Run) -> Vec<usize> {
    world.cluster.servers.model.holders(VOLUME)
}

fn policies(world: &Run) -> usize {
    world
        .cluster
        .servers
        .filer
        .file
        .as_ref()
        .map_or(0, |file| file.buckets.len())
}

#[test]
fn concurrent_policy_edits_are_all_kept_and_audited() {
    let mut world = start(None);
    for request in Vec::from_iter((0..8).map(|nth| world.set_policy(&format!("bucket-{nth}"), 3))) {
        accepted(&mut world, request);
    }
    world.tier.restart_all(SECOND);
    recovers(&mut world);
    within(&mut world, 5, |world| {
        policies(world) == 8 && events(world, "policy_changed") == 8
    });
    world.cluster.servers.filer.file = None;
    within(&mut world, 5, |world| policies(world) == 8);
}

#[test]
fn the_policy_file_is_imported_after_the_rollback_window() {
    let mut world = Seaweedfs::start(
        Options {
            rollback_window: true,
            ..OPTIONS
        },
        Setup::default(),
    );
    let policy = Policy {
        copies: 3,
        minimum: 2,
        failure_domain: FailureDomain::Servers,
        grace_s: None,
        rate_mib: None,
    };
    let file = PolicyFile {
        buckets: [("two".to_owned(), policy)].into(),
        default: None,
    };
    world.cluster.servers.filer.file = Some(file.clone());
    within(&mut world, 20, |world| holders(world).len() == 3);
    world.tier.end_rollback_window();
    within(&mut world, 5, |world| *world.tier.record().state.policies == file);
    world.replace_supervisor(0);
    recovers(&mut world);
}

#[test]
fn the_default_policy_keeps_writes_going_and_tops_them_up() {
    for replication in [1, 2] {
        let mut world = Seaweedfs::start(
            OPTIONS,
            Setup {
                servers: 3,
                replication,
                ..Setup::default()
            },
        );
        world.run_for(12 * SECOND);
        world.inject(0, Fault::Kill);
        let before = world.cluster.acknowledged();
        within(&mut world, 6, |world| world.cluster.acknowledged() > before + 10);
        recovers(&mut world);
    }
}

fn lose_volume_then_supervisor(sabotage: Option<Sabotage>) -> Run {
    let mut world = start(sabotage);
    world.inject(0, Fault::Kill);
    world.inject(1, Fault::Kill);
    world.run_for(2 * SECOND);
    world.replace_supervisor(0);
    world.run_for(6 * SECOND);
    world
}

#[test]
fn every_empty_supervisor_knows_the_lost_volumes() {
    let mut world = lose_volume_then_supervisor(None);
    for at in 0..VOTERS {
        world.replace_supervisor(at);
        world.run_for(2 * SECOND);
        let findings = world.tier.snapshot().unwrap().status.unwrap().findings;
        check(
            &world,
            world.tier.leader() == Some(at) && findings.iter().any(|it| it.code.as_str() == "volumes.lost"),
        );
    }
    recovers(&mut world);
}

#[test]
fn empty_supervisors_keep_the_masters_from_reusing_a_volume_id() {
    let mut world = start(None);
    world.inject(0, Fault::Kill);
    world.inject(1, Fault::Kill);
    world.elect_master();
    (0..VOTERS).for_each(|at| world.replace_supervisor(at));
    world.cluster.servers.master.highest_id = 0;
    within(&mut world, 10, |world| world.cluster.servers.master.highest_id > VOLUME);
}

fn restart_supervisors_after_repair(sabotage: Option<Sabotage>) -> Run {
    let mut world = start(sabotage);
    world.inject(0, Fault::Kill);
    within(&mut world, 10, |world| holders(world).len() == 2);
    world.run_for(3 * SECOND);
    world.tier.restart_all(SECOND);
    world.run_for(5 * SECOND);
    world
}

#[test]
fn a_write_fence_outlasts_restarted_and_empty_supervisors_and_then_expires() {
    let is_fenced = |world: &Run| world.cluster.servers.master.marks.contains(&VOLUME);
    let mut world = restart_supervisors_after_repair(None);
    for at in 0..VOTERS {
        world.replace_supervisor(at);
        world.run_for(3 * SECOND);
        check(&world, is_fenced(&world));
    }
    world.tier.restart_all(575 * SECOND);
    world.skip(575 * SECOND);
    world.run_for(3 * SECOND);
    check(&world, is_fenced(&world));
    within(&mut world, 30, |world| !is_fenced(world));
}

fn return_after_repair(sabotage: Option<Sabotage>) -> Run {
    let mut world = restart_supervisors_after_repair(sabotage);
    world.recover();
    world
}

#[test]
fn a_surplus_copy_is_unmounted_after_a_commit() {
    let world = return_after_repair(None);
    check(
        &world,
        holders(&world).len() == 2 && events(&world, "repair_approved") > 0,
    );
}

fn slow_copy(sabotage: Option<Sabotage>) -> Run {
    let mut world = Seaweedfs::start(
        OPTIONS,
        Setup {
            rate_mib: 1,
            sabotage,
            ..Setup::default()
        },
    );
    world.inject(0, Fault::Kill);
    within(&mut world, 6, |world| world.cluster.copying().is_some());
    world
}

fn depose_leader_during_copy(sabotage: Option<Sabotage>) -> Run {
    let mut world = slow_copy(sabotage);
    let next = transfer(&mut world);
    world.run_until(4 * SECOND, |world| world.cluster.copying() == Some(next));
    world
}

#[test]
fn a_deposed_or_isolated_leader_releases_the_lock() {
    let world = depose_leader_during_copy(None);
    check(&world, world.cluster.copying() == Some(world.tier.leader().unwrap()));

    let mut world = slow_copy(None);
    let old = world.tier.leader().unwrap();
    world.tier.partition(&[old], &[0, 1, 2], 60 * SECOND);
    within(&mut world, 3, |world| world.cluster.copying() != Some(old));
    within(&mut world, 12, |world| world.cluster.copying().is_some());
}

fn fail_during_pause(sabotage: Option<Sabotage>) -> Run {
    let mut world = start(sabotage);
    let request = world.tier.submit(Operation::Pause { duration: None });
    accepted(&mut world, request);
    world.replace_supervisor(0);
    world.run_for(2 * SECOND);
    world.inject(0, Fault::Kill);
    world.inject(2, Fault::Freeze);
    world.run_for(8 * SECOND);
    world
}

#[test]
fn a_pause_binds_supervisors_and_agents() {
    let mut world = fail_during_pause(None);
    check(&world, holders(&world) == [1]);
    world.tier.submit(Operation::Resume);
    within(&mut world, 15, |world| holders(world).len() == 2);
    recovers(&mut world);
}

#[test]
fn a_drain_survives_the_loss_of_the_leader() {
    let mut world = start(None);
    let request = world.start_job(Goal::Drain(address(0)));
    let job = accepted(&mut world, request).job.unwrap();
    within(&mut world, 3, |world| world.cluster.copying().is_some());
    world.replace_supervisor(world.tier.leader().unwrap());
    within(&mut world, 60, |world| {
        world.tier.record().jobs[&job].state == JobState::Succeeded
    });
    check(&world, holders(&world).len() == 2 && !holders(&world).contains(&0));
}

fn slow_down_one_disk(sabotage: Option<Sabotage>) -> Run {
    let mut world = start(sabotage);
    world.inject(0, Fault::SlowDisk);
    world.run_for(15 * SECOND);
    world
}

#[test]
fn a_slow_disk_is_fenced_and_its_copies_are_replaced() {
    let mut world = slow_down_one_disk(None);
    check(&world, holders(&world).len() == 3);
    let before = world.cluster.acknowledged();
    within(&mut world, 4, |world| world.cluster.acknowledged() > before + 10);
    recovers(&mut world);
}

fn break_one_link(sabotage: Option<Sabotage>) -> Run {
    let mut world = start(sabotage);
    world.inject(0, Fault::BrokenLink);
    world.run_for(20 * SECOND);
    world
}

fn fenced_hosts(world: &Run) -> Vec<String> {
    Vec::from_iter(world.tier.record().state.host_fences.hosts.clone())
}

#[test]
fn one_end_of_a_broken_link_is_fenced_by_every_leader() {
    let mut world = break_one_link(None);
    for at in 0..VOTERS {
        world.replace_supervisor(at);
        world.run_for(15 * SECOND);
        check(&world, fenced_hosts(&world) == [address(1)]);
    }
    let before = world.cluster.acknowledged();
    within(&mut world, 4, |world| world.cluster.acknowledged() > before + 15);
    recovers(&mut world);
    within(&mut world, 300, |world| fenced_hosts(world).is_empty());
}

#[test]
fn a_lossy_host_is_fenced_and_its_copies_are_replaced() {
    let mut world = start(None);
    world.inject(0, Fault::PacketLoss);
    world.run_for(20 * SECOND);
    check(
        &world,
        fenced_hosts(&world) == [address(0)] && holders(&world).len() == 3,
    );
    recovers(&mut world);
}

/// Server 0 is fenced for `fault`, and only server 1 remains beside it.
fn leave_one_unfenced_server(fault: Fault) -> Run {
    let mut world = start(None);
    world.inject(0, fault);
    world.run_for(20 * SECOND);
    world.inject(2, Fault::Kill);
    world.inject(3, Fault::Kill);
    world.run_for(15 * SECOND);
    world
}

/// If the status says that writes are blocked, the finding that its headline gives as the cause.
fn blocked_by(world: &Run) -> Option<FindingCode> {
    let status = world.tier.snapshot().unwrap().status.unwrap();
    status.vitals.writes_blocked.then(|| status.findings[0].code.clone())
}

/// Regression: the status and the report on availability called such a bucket unwritable.
#[test]
fn a_bucket_that_writes_to_a_fenced_host_is_available() {
    let mut world = leave_one_unfenced_server(Fault::PacketLoss);
    let before = world.cluster.acknowledged();
    within(&mut world, 10, |world| world.cluster.acknowledged() > before + 3);
    assert_eq!(fenced_hosts(&world), [address(0)]);
    assert_eq!(blocked_by(&world), None);
    world.inject(1, Fault::Kill);
    within(&mut world, 10, |world| blocked_by(world).is_some());
}

#[test]
fn a_bucket_that_needs_a_bad_disk_is_unavailable_and_the_headline_says_so() {
    let world = leave_one_unfenced_server(Fault::SlowDisk);
    assert_eq!(blocked_by(&world), Some(FindingCode::BucketUnwritable));
}

#[test]
fn a_dead_host_is_no_network_fault() {
    let mut world = start(None);
    world.run_for(10 * SECOND);
    world.tier.isolate(&[host(0)], 30 * SECOND);
    let is_fenced = world.run_until(60 * SECOND, |world| !fenced_hosts(world).is_empty());
    check(&world, !is_fenced);
}

#[test]
fn the_last_copy_on_a_fenced_server_is_replicated() {
    let mut world = start(None);
    world.inject(0, Fault::SlowDisk);
    world.run_for(3 * SECOND + SECOND / 2);
    world.inject(1, Fault::LoseDisk);
    within(&mut world, 25, |world| holders(world).len() == 3);
}

#[test]
fn nothing_moves_if_all_servers_have_the_fault_or_during_a_pause() {
    for fault in [Fault::SlowDisk, Fault::PacketLoss, Fault::BrokenLink] {
        for (faulty, is_paused) in [(4, false), (1, true)] {
            let mut world = start(None);
            if is_paused {
                let request = world.tier.submit(Operation::Pause { duration: None });
                accepted(&mut world, request);
            }
            (0..faulty).for_each(|at| world.inject(at, fault));
            world.run_for(30 * SECOND);
            let is_untouched = world.cluster.servers.master.marks.is_empty() && holders(&world) == [0, 1];
            check(&world, is_untouched && fenced_hosts(&world).is_empty());
        }
    }
}

#[test]
fn every_planted_bug_breaks_its_invariant() {
    for (sabotage, invariant, script) in PLANTED {
        println!("{sabotage:?}");
        breaks(&script(Some(sabotage)), invariant);
    }
}
