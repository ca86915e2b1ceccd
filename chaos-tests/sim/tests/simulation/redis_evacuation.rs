//! Redis masters that routers cannot reach, or whose disk stalls. Node 3 begins as the replica of node 0.

use quorate_sim::redis::{Redis, Sabotage, Setup};
use quorate_sim::tier::{SECOND, World};

use crate::script::{OPTIONS, breaks, check, transfer, within};

type Run = World<Redis>;
type Fault = fn(&mut Run);

const MASTER: usize = 0;
const REPLICA: usize = 3;

fn start(sabotage: Option<Sabotage>) -> Run {
    let setup = Setup {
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
    let mut world = start(None);
    world.break_routes(MASTER, 2);
    within(&mut world, 15, |world| is_master(world, REPLICA));
    world.break_routes(MASTER, 0);
    world.break_routes(REPLICA, 3);
    transfer(&mut world);
    world.run_for(30 * SECOND);
    check(&world, is_master(&world, REPLICA));
}

#[test]
fn a_master_with_a_stalled_disk_hands_over() {
    let mut world = start(None);
    world.stall_disk(MASTER);
    within(&mut world, 15, |world| is_master(world, REPLICA));
}

#[test]
fn one_of_three_routers_or_two_slow_disks_move_nothing() {
    let faults: [(Sabotage, Fault); 2] = [
        (Sabotage::OnlyComplaintsCounted, |world| world.break_routes(MASTER, 1)),
        (Sabotage::ReplicaDisksNotProbed, |world| {
            world.stall_disk(MASTER);
            world.stall_disk(REPLICA);
        }),
    ];
    for (sabotage, fault) in faults {
        let [sound, sabotaged] = [None, Some(sabotage)].map(|sabotage| {
            let mut world = start(sabotage);
            fault(&mut world);
            world.run_for(20 * SECOND);
            world
        });
        check(&sound, is_master(&sound, MASTER));
        breaks(&sabotaged, "useful-handover");
    }
}
