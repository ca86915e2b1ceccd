//! Helpers for building and wording findings.

use quorate_model::redis::{NodeId, RedisFinding, Repair};
use quorate_model::{FindingCode, Severity};

use super::cluster_view::ClusterView;

pub(super) fn new_finding(code: FindingCode, severity: Severity, problem: String, repair: Repair) -> RedisFinding {
    RedisFinding::new(code, severity, problem, repair)
}

/// A node's name in messages: its address and short ID.
pub(super) fn named(cluster: &ClusterView<'_>, node: &NodeId) -> String {
    let address = cluster.address(node);
    address.map_or_else(|| node.to_string(), |address| format!("{address} ({node})"))
}

/// Lists the first few names and the number of remaining ones.
pub(super) fn abridged(all: &[&str]) -> String {
    const NAMED_MAX: usize = 3;
    let names = all.get(..NAMED_MAX).unwrap_or(all).join(", ");
    match all.len().saturating_sub(NAMED_MAX) {
        0 => names,
        more => format!("{names} and {more} more"),
    }
}
