//! Fault injection, driven by the seed. This module chooses when and which faults occur.
//!
//! ```text
//!   processes   crashes, freezes and operator requests
//!   network     partitions
//!   packet_loss loss on one host or all, in the agents' link probes
//!   snapshot    a member that returns with old data
//!   repair      the end of freezes, and of all faults
//! ```

mod network;
mod packet_loss;
mod processes;
mod repair;
mod snapshot;

use quorate_agent::machine::Event;
use quorate_model::Change;

pub(super) use self::packet_loss::PacketLoss;
pub(super) use self::processes::maintenance;
use super::event::{Fault, SimEvent};
use super::world::World;
use crate::kernel::clock::Micros;

/// The faults to draw from. Those that do harm only with narrow timing are listed several times.
const KINDS: [Fault; 38] = [
    Fault::KillServer,
    Fault::CrashAgent,
    Fault::PowerCut,
    Fault::FreezeBoth,
    Fault::FreezeAgent,
    Fault::FreezeServer,
    Fault::StallDisk,
    Fault::SlowApplier,
    Fault::Terminate,
    Fault::CrashSupervisor,
    Fault::CrashLeader,
    Fault::CrashSupervisors,
    Fault::FreezeSupervisor,
    Fault::FreezeLeader,
    Fault::Election,
    Fault::CutHost,
    Fault::CutFromSupervisors,
    Fault::CutFromReplicas,
    Fault::CutOneWay,
    Fault::CutPair,
    Fault::CutLeader,
    Fault::BreakLinks,
    Fault::BreakStreams,
    Fault::CrashRouter,
    Fault::FreezeRouter,
    Fault::CutRouter,
    Fault::PowerCutAll,
    Fault::Switchover,
    Fault::Pause,
    Fault::Resume,
    Fault::CutTwice,
    Fault::CutTwice,
    Fault::CutTwice,
    Fault::Island,
    Fault::Island,
    Fault::Island,
    Fault::Split,
    Fault::KillServers,
];

/// Schedules a seed's faults and their end. About one fault in three is closely followed by another.
pub(crate) fn schedule(world: &mut World) {
    let (warm_up, fault_window, faults, fault_bias) = (
        world.config.warm_up,
        world.config.fault_window,
        world.config.faults,
        world.config.fault_bias,
    );
    // One seed in sixteen each. These bits select no other fault.
    if fault_bias >> 54 & 15 == 0 {
        snapshot::schedule(world);
        return;
    }
    if fault_bias >> 50 & 15 == 0 {
        packet_loss::schedule(world);
        return;
    }
    for _ in 0..faults {
        let mut at = warm_up + world.rng.below(fault_window);
        loop {
            let mut kind = world.rng.index(KINDS.len());
            // Each seed favours about half of the kinds; the others occur only on a second draw.
            if fault_bias & (1 << kind) == 0 {
                kind = world.rng.index(KINDS.len());
            }
            world.at(at, SimEvent::Fault(KINDS[kind].clone()));
            if !world.rng.chance(350) {
                break;
            }
            at += world.rng.below(900_000);
        }
    }
    // A quarter of the seeds get maintenance. These bits select no other fault, so the remaining seeds are unaffected.
    if fault_bias >> 58 & 3 == 0 {
        for _ in 0..2 {
            let at = warm_up + world.rng.below(fault_window);
            world.at(at, SimEvent::Fault(Fault::Maintenance));
        }
    }
    let end = warm_up + fault_window + 2_500_000;
    world.at(end, SimEvent::Heal);
}

/// The faults that can closely follow a committed decision.
const AMBUSHES: [Fault; 12] = [
    Fault::KillServer,
    Fault::CrashAgent,
    Fault::PowerCut,
    Fault::FreezeBoth,
    Fault::CrashLeader,
    Fault::FreezeLeader,
    Fault::Election,
    Fault::CutHost,
    Fault::CutLeader,
    Fault::CutFromReplicas,
    Fault::BreakLinks,
    Fault::BreakStreams,
];

impl World {
    /// Sometimes schedules a fault right after an epoch or ack set change, to hit the middle of a transition.
    pub(crate) fn fault_after_change(&mut self, change: &Change) {
        let matters = matches!(
            change,
            Change::Begin { .. } | Change::Elect { .. } | Change::Open { .. } | Change::AckSetChanged { .. }
        );
        let quiet = self.healed.is_some() || self.now < self.config.warm_up;
        if !matters || quiet || !self.rng.chance(self.config.fault_after_change_permille) {
            return;
        }
        let kind = AMBUSHES[self.rng.index(AMBUSHES.len())].clone();
        let wait = if self.rng.chance(500) {
            self.rng.below(10_000)
        } else {
            self.rng.below(300_000)
        };
        self.after(wait, SimEvent::Fault(kind));
    }

    /// Draws a target node: the primary in 70% of draws, otherwise any node.
    fn victim(&mut self) -> usize {
        let primary = self.raft.committed_state().primary.clone();
        match primary.and_then(|id| self.node_of(&id)) {
            Some(primary) if self.rng.chance(700) => primary,
            _ => self.rng.index(self.nodes.len()),
        }
    }

    /// Draws the duration of a fault.
    fn fault_duration(&mut self) -> Micros {
        if self.rng.chance(500) {
            self.rng.range(50_000, 900_000)
        } else {
            self.rng.range(900_000, 4_500_000)
        }
    }

    pub(crate) fn fault(&mut self, fault: &Fault) {
        if self.healed.is_some() {
            return;
        }
        self.trace.log(self.now, || format!("FAULT {fault:?}"));
        match fault {
            Fault::KillServer => {
                let node = self.victim();
                if let Some(boot) = self.nodes[node].server.as_ref().map(|server| server.boot) {
                    self.kill_server(node, boot);
                }
            }
            Fault::CrashAgent | Fault::PowerCut => {
                let node = self.victim();
                self.crash_agent(node, *fault == Fault::PowerCut);
                let wait = self.fault_duration();
                self.after(wait, SimEvent::AgentStart { node });
            }
            Fault::FreezeBoth | Fault::FreezeAgent | Fault::FreezeServer => self.fault_freeze(fault),
            Fault::StallDisk => {
                let node = self.victim();
                let until = self.now + self.fault_duration();
                self.nodes[node].stalled_until = until;
            }
            Fault::SlowApplier => {
                let node = self.rng.index(self.nodes.len());
                self.nodes[node].apply_time = self.rng.range(10_000, 80_000);
            }
            Fault::Terminate => {
                let node = self.victim();
                self.deliver_to_agent(node, Event::Terminate);
            }
            Fault::PowerCutAll => {
                for node in 0..self.nodes.len() {
                    self.crash_agent(node, true);
                    let wait = self.fault_duration();
                    self.after(wait, SimEvent::AgentStart { node });
                }
                self.crash_all_supervisors();
            }
            Fault::LosePackets => self.lose_packets(),
            Fault::IsolateMember => self.isolate_member(),
            Fault::LoseMember { primary, member } => self.lose_member(*primary, *member),
            Fault::RestoreSnapshot(member) => self.restore_snapshot(*member),
            _ => self.inject_other_fault(fault),
        }
    }
}
