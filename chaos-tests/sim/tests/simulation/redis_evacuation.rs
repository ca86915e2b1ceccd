//! Redis masters that are alive but serve badly. Node 3 begins as the replica of node 0.

use quorate_sim::redis::{Episode, Redis, Sabotage, Setup};
use quorate_sim::tier::{SECOND, World};

use crate::script::{OPTIONS, breaks, check, recovers, transfer, within};

type Run = World<Redis>;

const MASTER: usize = 0;
const REPLICA: usize = 3;

/// Each bug, the invariant that it breaks, and the episode that shows it.
pub(crate) const PLANTED: [(Sabotage, &str, Episode); 5] = [
    (Sabotage::OnlyComplaintsCounted, "useful-handover", Episode::OneRouter),
    (Sabotage::ReplicaDisksNotProbed, "useful-handover", Episode::AllSlow),
    (Sabotage::ReplicaLossNotProbed, "useful-handover", Episode::LossyShard),
    (Sabotage::BrokenLinksNotProbed, "evacuation", Episode::BrokenLink),
    (Sabotage::HostNamedByRole, "move-interval", Episode::Flapping),
];

fn start(replicas: usize, sabotage: Option<Sabotage>) -> Run {
    let setup = Setup {
        replicas,
        sabotage,
        ..Setup::default()
    };
    Redis::start(OPTIONS, setup)
}

fn is_master(world: &Run, node: usize) -> bool {
    world.cluster.model().claimants(0) == [node]
}

#[test]
fn a_new_leader_does_not_move_a_master_back() {
    let mut world = start(1, None);
    world.break_routes(MASTER, 2);
    within(&mut world, 15, |world| is_master(world, REPLICA));
    world.break_routes(MASTER, 0);
    world.break_routes(REPLICA, 3);
    transfer(&mut world);
    world.run_for(30 * SECOND);
    check(&world, is_master(&world, REPLICA));
}

fn run(episode: Episode, sabotage: Option<Sabotage>) -> Run {
    let mut world = start(if episode == Episode::BrokenLink { 2 } else { 1 }, sabotage);
    world.run_episode(episode, MASTER);
    world
}

#[test]
fn a_master_moves_only_if_a_replica_is_better() {
    for episode in Episode::ALL {
        let mut world = run(episode, None);
        check(&world, is_master(&world, MASTER) != episode.needs_move());
        recovers(&mut world);
    }
}

#[test]
fn replicated_writes_resume_while_a_link_is_broken() {
    let mut world = run(Episode::BrokenLink, None);
    let confirmed = |world: &Run| world.cluster.model().confirmed_writes(0);
    let before = confirmed(&world);
    within(&mut world, 5, |world| confirmed(world) > before);
}

#[test]
fn each_planted_bug_breaks_its_invariant() {
    for (sabotage, invariant, episode) in PLANTED {
        breaks(&run(episode, Some(sabotage)), invariant);
    }
}
