//! An ack set member returns from an old snapshot, usually while the primary is unreachable.
//!
//! These seeds have no other faults: with the primary's binlog tail lost too, the failover would need an operator.

use crate::kernel::clock::Micros;
use crate::mariadb::event::{Fault, SimEvent};
use crate::mariadb::sabotage::Sabotage;
use crate::mariadb::world::{VOTERS, World};

/// How long the member is the only replica that acknowledges.
const ALONE_FOR: Micros = 500_000;
/// How long the partitions last.
const OUTAGE: Micros = 8_000_000;

/// Schedules the fault and the end of the run's faults.
pub(super) fn schedule(world: &mut World) {
    world.config.fault_after_change_permille = 0;
    if world.sabotage == Some(Sabotage::WatermarksNotCommitted) {
        std::sync::Arc::make_mut(&mut world.raft.states[0]).format = 3;
    }
    let at = world.config.warm_up + 4_000_000;
    world.at(at, SimEvent::Fault(Fault::IsolateMember));
    world.at(at + OUTAGE, SimEvent::Heal);
}

impl World {
    /// Partitions the primary from all replicas but one member.
    pub(super) fn isolate_member(&mut self) {
        let state = self.raft.committed_state().clone();
        let primary = state.primary.as_ref().and_then(|id| self.node_of(id));
        let member = state.ack_set.keys().next().and_then(|id| self.node_of(id));
        let Some((primary, member)) = primary.zip(member) else {
            return;
        };
        let others = (0..self.nodes.len()).filter(|other| *other != member);
        self.cut(others.map(|other| (primary, other)).collect(), OUTAGE, false);
        self.after(ALONE_FOR, SimEvent::Fault(Fault::LoseMember { primary, member }));
    }

    /// Cuts the member's power, and usually partitions the primary from it and from the supervisors.
    pub(super) fn lose_member(&mut self, primary: usize, member: usize) {
        self.crash_agent(member, true);
        if self.rng.chance(800) {
            let hosts = (0..VOTERS).map(|at| self.supervisor_host(at)).chain([member]);
            self.cut(hosts.map(|other| (primary, other)).collect(), OUTAGE, false);
        }
        let wait = self.rng.range(1_000_000, 3_000_000);
        self.after(wait, SimEvent::Fault(Fault::RestoreSnapshot(member)));
    }

    /// Starts the member with an earlier part of its data. If the supervisors restart too, that part is older than the
    /// first committed watermark.
    pub(super) fn restore_snapshot(&mut self, member: usize) {
        let kept = if self.rng.chance(500) {
            self.crash_all_supervisors();
            1
        } else {
            self.nodes[member].disk.committed / 2
        };
        self.nodes[member].disk.rewind(kept);
        self.start_agent(member);
    }
}
