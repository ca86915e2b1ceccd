//! Faults that only routers and agents see, their reports, and the invariant `useful-handover` of docs/protocol.md.

use std::collections::{BTreeMap, BTreeSet};

use quorate_model::agent::HostProbe;
use quorate_planner::redis::RouterReach;

use super::Sabotage;
use super::model::{Model, address};

/// The routers that report on the cluster.
const ROUTERS: usize = 3;
const STALLED_WRITE_MS: u64 = 5000;

#[derive(Debug, Default)]
pub(super) struct Impairments {
    /// For a node, the number of routers that cannot reach it.
    pub(super) unrouted: BTreeMap<usize, usize>,
    pub(super) stalled_disks: BTreeSet<usize>,
}

impl Impairments {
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
        let is_hidden = sabotage == Some(Sabotage::ReplicaDisksNotProbed) && model.servers[node].master.is_some();
        let is_stalled = self.stalled_disks.contains(&node) && !is_hidden;
        HostProbe {
            write_ms: if is_stalled { STALLED_WRITE_MS } else { 1 },
            ..HostProbe::default()
        }
    }

    /// Whether there are faults of this kind, and a handover between these nodes does not help.
    pub(super) fn is_useless(&self, from: usize, to: usize) -> bool {
        let is_impaired = |node| self.missing(node) * 2 > ROUTERS || self.stalled_disks.contains(&node);
        (!self.unrouted.is_empty() || !self.stalled_disks.is_empty()) && (!is_impaired(from) || is_impaired(to))
    }

    fn missing(&self, node: usize) -> usize {
        self.unrouted.get(&node).copied().unwrap_or(0)
    }
}
