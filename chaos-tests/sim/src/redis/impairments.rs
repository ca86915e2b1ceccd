//! Faults that leave a server alive, and what routers, agents and polls report of them.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::agent::{HostProbe, LinkProbe};
use quorate_model::redis::{Observation, Observations};
use quorate_planner::redis::RouterReach;

use super::Sabotage;
use super::model::{Model, ProcessState, address, ip};
use crate::kernel::Rng;

/// The routers that report on the cluster.
pub(super) const ROUTERS: usize = 3;
const STALLED_WRITE_MS: u64 = 5000;
/// The attempts in one link probe, and how many of them a lossy host loses.
const ATTEMPTS: u8 = 8;
const ATTEMPTS_LOST: u8 = 2;
/// The polls in a thousand that a master with a stalled disk or a lossy host misses.
const POLLS_MISSED: u64 = 300;

#[derive(Debug, Default)]
pub(super) struct Impairments {
    /// For a node, the number of routers that cannot reach it.
    pub(super) unrouted: BTreeMap<usize, usize>,
    pub(super) stalled_disks: BTreeSet<usize>,
    /// The nodes whose host loses packets.
    pub(super) lossy: BTreeSet<usize>,
}

impl Impairments {
    pub(super) fn end(&mut self, node: usize) {
        self.unrouted.entry(node).and_modify(|routers| *routers = 0);
        self.stalled_disks.remove(&node);
        self.lossy.remove(&node);
    }

    /// The routers' reports; `None` if no route was ever broken.
    pub(super) fn routers(&self, model: &Model, sabotage: Option<Sabotage>) -> Option<Vec<RouterReach>> {
        let reach = |router: usize| {
            let misses = |node: &usize| router < self.missing(*node);
            RouterReach {
                unreachable: model.nodes().filter(misses).map(address).collect(),
                reachable: model.nodes().filter(|node| !misses(node)).map(address).collect(),
            }
        };
        let counts = |it: &RouterReach| sabotage != Some(Sabotage::OnlyComplaintsCounted) || !it.unreachable.is_empty();
        (!self.unrouted.is_empty()).then(|| (0..ROUTERS).map(reach).filter(counts).collect())
    }

    pub(super) fn probe(&self, model: &Model, node: usize, sabotage: Option<Sabotage>) -> HostProbe {
        let is_hidden = |node: usize, by| sabotage == Some(by) && model.servers[node].master.is_some();
        let is_stalled = self.stalled_disks.contains(&node) && !is_hidden(node, Sabotage::ReplicaDisksNotProbed);
        let is_lossy = |node: usize| self.lossy.contains(&node) && !is_hidden(node, Sabotage::ReplicaLossNotProbed);
        let link = |peer: usize| {
            let is_cut = model.is_cut_off(node, peer) && sabotage != Some(Sabotage::BrokenLinksNotProbed);
            let lost = if is_cut || model.process_state(peer) == ProcessState::Off {
                ATTEMPTS
            } else {
                ATTEMPTS_LOST * u8::from(is_lossy(node) || is_lossy(peer))
            };
            LinkProbe {
                peer: ip(peer),
                sent: ATTEMPTS,
                lost,
            }
        };
        HostProbe {
            write_ms: if is_stalled { STALLED_WRITE_MS } else { 1 },
            links: model.nodes().filter(|peer| *peer != node).map(link).collect(),
            ..HostProbe::default()
        }
    }

    /// Lets impaired masters miss a supervisor's poll at random.
    pub(super) fn disturb_poll(&self, model: &Model, rng: &mut Rng, observations: &mut Observations) {
        for &node in self.stalled_disks.union(&self.lossy) {
            if let Some(observation @ Observation::Reachable(_)) = observations.get_mut(&address(node))
                && model.is_running_master(node)
                && rng.chance(POLLS_MISSED)
            {
                *observation = Observation::Unresponsive;
            }
        }
    }

    /// Whether most routers miss the node, or its disk is stalled.
    pub(super) fn serves_badly(&self, node: usize) -> bool {
        self.missing(node) * 2 > ROUTERS || self.stalled_disks.contains(&node)
    }

    fn missing(&self, node: usize) -> usize {
        self.unrouted.get(&node).copied().unwrap_or(0)
    }
}
