//! The steps of a generated history, and their effect on the world.

use super::world::World;

/// One step of a history: a byte that selects its [`Action`], the index of its target, and an argument.
///
/// The saved regression seeds generate these bytes, so a change of this type or of [`WEIGHTS`] changes their histories.
pub(crate) type Step = (u8, u8, u8);

/// The kind of a step.
#[derive(Debug, Clone, Copy)]
enum Action {
    SendAndDeliverReports,
    SendReport,
    DeliverReport,
    Plan,
    Commit,
    DeliverOrder,
    ExecuteOrder,
    ClientWrite,
    Replicate,
    ApplyRelayLog,
    AdvanceTime,
    FaultFreeRounds,
    RouterConfirms,
    ChangeLeader,
    RunDeposedLeader,
    Switchover,
    Fault(Fault),
}

/// A step that begins or ends a fault. Histories without faults skip it.
#[derive(Debug, Clone, Copy)]
enum Fault {
    CrashServer,
    StopApplier,
    KillAgent,
    StartAgent,
    Freeze,
    Thaw,
    DisconnectFromSupervisors,
    ReconnectToSupervisors,
    PartitionDataNetwork,
    BootWithoutOrder,
    SetHandoverRequest,
    TogglePause,
    LoseData,
}

/// How many of the 256 values of a step's first byte select each action, in order.
const WEIGHTS: &[(Action, u8)] = &[
    (Action::SendAndDeliverReports, 60),
    (Action::SendReport, 10),
    (Action::DeliverReport, 10),
    (Action::Plan, 35),
    (Action::Commit, 20),
    (Action::DeliverOrder, 30),
    (Action::ExecuteOrder, 25),
    (Action::ClientWrite, 10),
    (Action::Replicate, 15),
    (Action::ApplyRelayLog, 5),
    (Action::AdvanceTime, 6),
    (Action::FaultFreeRounds, 4),
    (Action::RouterConfirms, 1),
    (Action::ChangeLeader, 3),
    (Action::RunDeposedLeader, 2),
    (Action::Switchover, 1),
    (Action::Fault(Fault::CrashServer), 3),
    (Action::Fault(Fault::StopApplier), 1),
    (Action::Fault(Fault::KillAgent), 1),
    (Action::Fault(Fault::StartAgent), 3),
    (Action::Fault(Fault::Freeze), 1),
    (Action::Fault(Fault::Thaw), 2),
    (Action::Fault(Fault::DisconnectFromSupervisors), 1),
    (Action::Fault(Fault::ReconnectToSupervisors), 2),
    (Action::Fault(Fault::PartitionDataNetwork), 1),
    (Action::Fault(Fault::BootWithoutOrder), 1),
    (Action::Fault(Fault::SetHandoverRequest), 1),
    (Action::Fault(Fault::TogglePause), 1),
    (Action::Fault(Fault::LoseData), 1),
];

/// [`Fault::LoseData`] takes effect only with an argument below this, because it exempts a history from some checks.
const LOSE_DATA_BELOW: u8 = 24;

/// The action of each value of a step's first byte.
fn actions() -> impl Iterator<Item = Action> {
    WEIGHTS
        .iter()
        .flat_map(|&(action, weight)| std::iter::repeat_n(action, usize::from(weight)))
}

/// Executes one step. It skips a fault unless `with_faults` is set.
pub(crate) fn execute(world: &mut World, (selector, target, argument): Step, with_faults: bool) {
    match actions().nth(usize::from(selector)).unwrap() {
        Action::SendAndDeliverReports => {
            world.send_report(target);
            world.receive(target, usize::from(argument), 3);
        }
        Action::SendReport => world.send_report(target),
        Action::DeliverReport => world.receive(target, usize::from(argument), 1),
        Action::Plan => {
            world.plan();
        }
        Action::Commit => world.commit(),
        Action::DeliverOrder => {
            let (is_duplicated, is_lost) = (argument.is_multiple_of(16), argument % 16 == 1);
            world.deliver(target, is_duplicated, is_lost);
        }
        Action::ExecuteOrder => world.work(target, argument),
        Action::ClientWrite => world.write(target),
        Action::Replicate => {
            let replica = world.name(target);
            world.stream(&replica, usize::from(argument % 4));
        }
        Action::ApplyRelayLog => world.node(target).apply(),
        Action::AdvanceTime => world.advance(u64::from(argument) * 4),
        Action::FaultFreeRounds => {
            for _ in 0..argument % 16 {
                world.round();
            }
        }
        Action::RouterConfirms => world.router(),
        Action::ChangeLeader => world.change_leader(argument.is_multiple_of(2)),
        Action::RunDeposedLeader => world.run_deposed_leader(),
        Action::Switchover => {
            let successor = world.name(target);
            world.switchover((!argument.is_multiple_of(3)).then_some(successor));
        }
        Action::Fault(fault) if with_faults => inject(world, fault, target, argument),
        Action::Fault(_) => {}
    }
}

fn inject(world: &mut World, fault: Fault, target: u8, argument: u8) {
    let lost_transactions = usize::from(argument % 6);
    match fault {
        Fault::CrashServer => world.node(target).crash(lost_transactions),
        Fault::StopApplier => world.node(target).applier_stopped = true,
        Fault::KillAgent => world.node(target).kill_agent(lost_transactions),
        Fault::StartAgent => world.node(target).alive = true,
        Fault::Freeze => world.node(target).stopped = true,
        Fault::Thaw => world.node(target).stopped = false,
        Fault::DisconnectFromSupervisors => world.node(target).reachable = false,
        Fault::ReconnectToSupervisors => world.node(target).reachable = true,
        Fault::PartitionDataNetwork => world.node(target).side = argument % 2,
        Fault::BootWithoutOrder => world.node(target).boot_by_itself(),
        Fault::SetHandoverRequest => world.node(target).wants_handover = argument.is_multiple_of(2),
        Fault::TogglePause => world.pause(),
        Fault::LoseData if argument < LOSE_DATA_BELOW => {
            world.lossy = true;
            if argument.is_multiple_of(2) {
                world.node(target).damage();
            } else {
                world.node(target).wipe();
            }
        }
        Fault::LoseData => {}
    }
}

#[test]
fn the_weights_cover_every_byte() {
    assert_eq!(actions().count(), 256);
}
