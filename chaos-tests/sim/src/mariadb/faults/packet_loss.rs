//! Packet loss on the primary's host, which follows the primary after a switchover, or on all hosts.
//!
//! The loss shows only in the agents' link probes. These seeds have no other faults, so that every switchover is due to it.

use quorate_model::Cause;
use quorate_model::agent::LinkProbe;

use crate::kernel::clock::Micros;
use crate::mariadb::event::{Fault, SimEvent};
use crate::mariadb::sabotage::Sabotage;
use crate::mariadb::world::World;

/// The time for the supervisors to accept the hosts as settled, and later to confirm a fault and act.
const STAGE: Micros = 8_000_000;

/// Where packets are lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PacketLoss {
    Nowhere,
    Host(usize),
    Everywhere,
}

/// Schedules the fault, its checks and the end of the run's faults.
pub(super) fn schedule(world: &mut World) {
    world.config.fault_after_change_permille = 0;
    world.packet_loss = Some(PacketLoss::Nowhere);
    let start = world.config.warm_up;
    for stage in 1..=3 {
        world.at(start + stage * STAGE, SimEvent::Fault(Fault::LosePackets));
    }
    world.at(start + 3 * STAGE + 1, SimEvent::Heal);
}

impl World {
    /// Checks the reaction to the loss so far, and puts the loss on the current primary's host or on all.
    pub(super) fn lose_packets(&mut self) {
        let state = self.raft.committed_state().clone();
        let is_switchover = |cause: &&Cause| matches!(cause, Cause::Switchover { .. });
        let switchovers = state.history.iter().map(|it| &it.cause).filter(is_switchover).count();
        // With two hosts, either may be the culprit.
        let has_culprit = matches!(self.packet_loss, Some(PacketLoss::Host(_))) && self.nodes.len() > 2;
        if switchovers != usize::from(has_culprit) {
            let what = format!("{switchovers} switchovers with loss at {:?}", self.packet_loss);
            self.breach("packet-loss", what);
        }
        let primary = state.primary.as_ref().and_then(|id| self.node_of(id));
        let is_everywhere = self.config.fault_bias & 1 == 0;
        self.packet_loss = Some(
            primary
                .filter(|_| !is_everywhere)
                .map_or(PacketLoss::Everywhere, PacketLoss::Host),
        );
    }

    /// The link probes in a node's report. Other seeds have none, like older agents.
    pub(crate) fn link_probes(&self, node: usize) -> Vec<LinkProbe> {
        let Some(loss) = self.packet_loss else {
            return Vec::new();
        };
        let primary = self
            .raft
            .committed_state()
            .primary
            .as_ref()
            .and_then(|id| self.node_of(id));
        let is_lossy = |peer: usize| match (loss, self.sabotage) {
            (PacketLoss::Nowhere, _) | (_, Some(Sabotage::ProbesRetransmit)) => false,
            (PacketLoss::Host(host), _) => host == node || host == peer,
            (PacketLoss::Everywhere, Some(Sabotage::OnlyReplicationProbed)) => {
                [Some(node), Some(peer)].contains(&primary)
            }
            (PacketLoss::Everywhere, _) => true,
        };
        let probe = |peer: usize| LinkProbe {
            peer: self.nodes[peer].id.to_string(),
            sent: 40,
            lost: if self.healed.is_none() && is_lossy(peer) { 8 } else { 0 },
        };
        (0..self.nodes.len()).filter(|peer| *peer != node).map(probe).collect()
    }
}
