//! Rules for disks that are filling. A server with a full disk refuses writes, and exits when its `nodes.conf` grows.

use super::cluster_view::ClusterView;
use super::diagnosis::{Diagnosis, Remedy, Response};
use super::problem::{NodeProblem, Problem};

/// The disk usage at which a master hands over to a replica.
const FULL_PERCENT: u64 = 95;
/// A successor must have clearly more free space, or the role would move back and forth.
const SUCCESSOR_PERCENT_MAX: u64 = 90;

pub(super) fn examine(cluster: &ClusterView<'_>, findings: &mut Vec<Diagnosis>) {
    for (node, view) in &cluster.views {
        let Some(percent) = view.disk_percent else { continue };
        let problem = Problem::Node(NodeProblem::DiskFilling {
            node: cluster.named(node),
            percent,
        });
        let remedy = Remedy::FreeDisk {
            handover_percent: FULL_PERCENT,
        };
        findings.push(Diagnosis::new(problem, Response::Operator(remedy)));
    }
}

/// Whether a master should hand over at this disk usage, in percent.
#[must_use]
pub const fn is_nearly_full(percent: u64) -> bool {
    percent >= FULL_PERCENT
}

/// Whether a replica has enough space to take over from a nearly full master. `percent` is its disk usage, if its disk
/// is filling.
#[must_use]
pub fn has_room(percent: Option<u64>) -> bool {
    percent.is_none_or(|percent| percent <= SUCCESSOR_PERCENT_MAX)
}

/// The free space that a server needs. Its AOF grows to twice the data, and a rewrite or a full synchronization adds another copy.
#[must_use]
pub fn room_for_rewrite(data_bytes: u64, aof_bytes: u64) -> u64 {
    data_bytes.saturating_mul(3).saturating_sub(aof_bytes).max(data_bytes)
}
