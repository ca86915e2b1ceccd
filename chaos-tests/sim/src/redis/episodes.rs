//! Impairments that last long enough for a move, and the invariant `evacuation` of docs/protocol.md.

use super::Redis;
use super::impairments::ROUTERS;
use super::model::{SHARDS, id};
use crate::kernel::clock::Micros;
use crate::tier::{SECOND, World, host};

/// The time in which an impaired master hands over.
const MOVE_WITHIN: Micros = 30 * SECOND;

/// A lasting fault of one shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Episode {
    /// Most routers miss the master.
    Unrouted,
    /// One router misses the master.
    OneRouter,
    /// The master's disk is stalled.
    SlowDisk,
    /// All disks are stalled.
    AllSlow,
    /// The master's host loses packets.
    PacketLoss,
    /// The hosts of the master and of its replicas lose packets.
    LossyShard,
    /// The link between the master and one replica is broken. A move needs a second replica.
    BrokenLink,
    /// The master's disk stalls, and after the move only its successor's.
    Flapping,
}

impl Episode {
    /// Every episode.
    pub const ALL: [Self; 8] = [
        Self::Unrouted,
        Self::OneRouter,
        Self::SlowDisk,
        Self::AllSlow,
        Self::PacketLoss,
        Self::LossyShard,
        Self::BrokenLink,
        Self::Flapping,
    ];

    /// Whether the master must hand over.
    #[must_use]
    pub const fn needs_move(self) -> bool {
        !matches!(self, Self::OneRouter | Self::AllSlow | Self::LossyShard)
    }
}

impl World<Redis> {
    /// Runs an episode on the initial master of a shard. The cluster must have no other fault.
    pub fn run_episode(&mut self, episode: Episode, master: usize) {
        self.impair(episode, master, master + SHARDS);
        let owner = |world: &Self| world.cluster.model().claimants(2 * master).first().copied();
        let has_moved = self.run_until(MOVE_WITHIN, |world| owner(world) != Some(master));
        if episode.needs_move() && !has_moved {
            self.tier
                .fail("evacuation", format!("{} is still the master", id(master)));
        }
        if let (Episode::Flapping, Some(successor)) = (episode, owner(self)) {
            self.cluster.servers.impairments.end(master);
            self.stall_disk(successor);
            self.run_for(MOVE_WITHIN);
        }
    }

    /// Starts an episode's fault. It lasts until the nodes are restored, or a broken link for [`MOVE_WITHIN`].
    pub(super) fn impair(&mut self, episode: Episode, master: usize, replica: usize) {
        let model = self.cluster.model();
        let mut shard = Vec::from_iter(model.nodes().filter(|it| model.servers[*it].master == Some(master)));
        shard.push(master);
        match episode {
            Episode::Unrouted => self.break_routes(master, ROUTERS - 1),
            Episode::OneRouter => self.break_routes(master, 1),
            Episode::SlowDisk | Episode::Flapping => self.stall_disk(master),
            Episode::AllSlow => model.nodes().for_each(|node| self.stall_disk(node)),
            Episode::PacketLoss => self.lose_packets(master),
            Episode::LossyShard => shard.into_iter().for_each(|node| self.lose_packets(node)),
            Episode::BrokenLink => self.tier.partition(&[host(master)], &[host(replica)], MOVE_WITHIN),
        }
    }

    fn lose_packets(&mut self, node: usize) {
        self.tier.log(|| format!("FAULT {}: its host loses packets", id(node)));
        self.cluster.servers.impairments.lossy.insert(node);
    }
}
