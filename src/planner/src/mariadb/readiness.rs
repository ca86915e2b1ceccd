//! Estimates how soon a node could open if it were elected now. Safety is decided only by [`super::safe`].
//!
//! A server reports its backlog but not the time to apply it: one transaction may take a millisecond or an hour. The
//! estimate assumes that an applier that has made no progress for some time needs as long again.

use std::time::Duration;

use quorate_model::mariadb::{AgentReport, ServerFacts};
use quorate_model::{Finding, FindingCode, NodeId};

use super::explain::Obstacle;
use super::view::ClusterView;

/// A node that needs this long is not elected until it has caught up, so the first ready node wins.
const READY_WITHIN: Duration = Duration::from_secs(2);
/// Above this backlog, the replication lag also counts as an estimate of the apply time.
const LARGE_BACKLOG: u64 = 1_000;

/// The privileges without which an agent cannot promote its server.
const REQUIRED_PRIVILEGES: [&str; 8] = [
    "RELOAD",
    "SUPER",
    "BINLOG MONITOR",
    "BINLOG REPLAY",
    "REPLICA MONITOR",
    "REPLICATION MASTER ADMIN",
    "REPLICATION SLAVE ADMIN",
    "READ_ONLY ADMIN",
];

/// How soon a node could open, best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Readiness {
    /// It has no backlog, or can apply it within `READY_WITHIN`.
    Ready,
    /// Ready, but its last promotion failed. The cause may have cleared.
    FailedBefore,
    /// It needs about this long to apply its relay log.
    Applying(Duration),
    /// An operator or a transient error stopped its applier. Its agent restarts it once there is no primary.
    ApplierStopped,
    /// Its agent lacks a privilege that the role needs.
    MissingPrivilege,
    /// Its applier has failed permanently.
    ApplierFailed,
}

/// How soon `node` could open.
pub(crate) fn readiness(view: &ClusterView<'_>, node: &NodeId, facts: &ServerFacts) -> Readiness {
    if !facts.applied.covers(&facts.received) {
        if !facts.applier_running {
            return if facts.apply_failure.is_some() {
                Readiness::ApplierFailed
            } else {
                Readiness::ApplierStopped
            };
        }
        let estimate = apply_time(view, node, facts);
        if estimate >= READY_WITHIN {
            return Readiness::Applying(estimate);
        }
    }
    if view.report(node).and_then(missing_privilege).is_some() {
        return Readiness::MissingPrivilege;
    }
    if view.observed.promotion_failures.contains_key(node) {
        return Readiness::FailedBefore;
    }
    Readiness::Ready
}

impl Readiness {
    /// Whether to elect it now. That includes a node that lacks a privilege: its agent retries until the privilege is
    /// granted.
    pub(crate) const fn is_electable(self) -> bool {
        matches!(self, Self::Ready | Self::FailedBefore | Self::MissingPrivilege)
    }
}

/// Whether the node has no local change and can apply its whole relay log. Such a node is always preferred to one with
/// a local change.
pub(crate) fn has_intact_data(facts: &ServerFacts) -> bool {
    let can_apply_relay_log = facts.apply_failure.is_none() || facts.applied.covers(&facts.received);
    facts.local_change.is_none() && can_apply_relay_log
}

/// The estimated time to apply the node's backlog.
pub(crate) fn apply_time(view: &ClusterView<'_>, node: &NodeId, facts: &ServerFacts) -> Duration {
    let missing = facts.applied.missing_count(&facts.received);
    if missing == 0 {
        return Duration::ZERO;
    }
    let stalled_for = |node: &NodeId| {
        let since = view.observed.apply_stalled_since.get(node);
        since.map(|since| view.now.since(*since)).unwrap_or_default()
    };
    // A transaction that keeps another node busy will delay this one too, if it has not reached it yet.
    let ahead = view.spec.nodes.keys().filter(|other| {
        let other_facts = view.fresh_report(other).and_then(super::view::server_facts);
        other_facts.is_some_and(|other_facts| {
            other_facts.applier_running
                && other_facts.applied.covers(&facts.applied)
                && !other_facts.applied.covers(&facts.received)
        })
    });
    let stalled_for = ahead.map(stalled_for).fold(stalled_for(node), Duration::max);
    let lag = facts
        .lag_ms
        .filter(|_| missing > LARGE_BACKLOG)
        .map(Duration::from_millis);
    stalled_for.max(lag.unwrap_or_default())
}

/// The agent's finding that it lacks a privilege for a promotion.
pub(crate) fn missing_privilege(report: &AgentReport) -> Option<&Finding> {
    report.findings.iter().find(|finding| {
        REQUIRED_PRIVILEGES
            .iter()
            .any(|name| finding.code == FindingCode::privilege(name))
    })
}

/// The agent's finding that a local session's lock blocks the applier of `node`. Waiting does not clear it.
pub(crate) fn blocking_lock<'a>(view: &ClusterView<'a>, node: &NodeId) -> Option<&'a Finding> {
    view.fresh_report(node)?.finding(FindingCode::ApplierLocked)
}

/// Whether `MASTER_DELAY` delays the applier of `node`. Waiting does not help: its agent removes the delay once the
/// node is elected.
pub(crate) fn is_delayed(view: &ClusterView<'_>, node: &NodeId) -> bool {
    let report = view.fresh_report(node);
    report.is_some_and(|report| report.finding(FindingCode::ApplierDelayed).is_some())
}

/// The condition that `node` must meet before it could open; none if it is ready.
pub(crate) fn obstacle<'a>(view: &ClusterView<'a>, node: &'a NodeId, facts: &'a ServerFacts) -> Option<Obstacle<'a>> {
    match readiness(view, node, facts) {
        Readiness::Ready | Readiness::FailedBefore => None,
        Readiness::Applying(estimate) => {
            let missing = facts.applied.missing_count(&facts.received);
            Some(match blocking_lock(view, node) {
                Some(lock) => Obstacle::ApplierLocked { node, missing, lock },
                None if is_delayed(view, node) => Obstacle::ApplierDelayed { node, missing },
                None => Obstacle::Applying {
                    node,
                    missing,
                    apply_time: estimate,
                },
            })
        }
        Readiness::MissingPrivilege => Some(Obstacle::MissingPrivilege(node, missing_privilege(view.report(node)?)?)),
        Readiness::ApplierStopped => Some(Obstacle::ApplierStopped(node)),
        Readiness::ApplierFailed => Some(Obstacle::ApplierFailed(node, facts.apply_failure.as_ref()?)),
    }
}
