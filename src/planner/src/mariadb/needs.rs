//! Decides which replicas need a rebuild: diverged, permanently stopped, or unable to start.
//!
//! Inputs: each node's report and persistent fault. Rule: divergence is conclusive. A replication error that means
//! different data or history counts after a few retries; one about connections, locks or space never counts; any other
//! counts after ten minutes. Repeated rebuilds of one node back off. Until then, the plan shows the deadline.

use std::time::Duration;

use quorate_model::mariadb::{
    AgentReport, ExitKind, FaultKind, IoThread, PersistentFault, Phase, ServerFacts, ServerState, StuckCode,
};
use quorate_model::{Moment, NodeId};

use super::diverged::diverged;
use super::explain::RebuildCause;
use super::versions::outdated;
use super::view::{ClusterView, server_facts};

/// A permanent error counts after this long, which covers several retries.
const PERMANENT_ERROR_WAIT: Duration = Duration::from_secs(10);
/// An error that may be transient counts after this long.
const UNKNOWN_ERROR_WAIT: Duration = Duration::from_secs(600);
/// The consecutive failed starts, and their minimum duration, that count as permanent. A killed server or slow disk
/// recovers sooner.
const FAILED_STARTS: u32 = 5;
const FAILED_STARTS_WAIT: Duration = Duration::from_secs(60);
/// The minimum time until the next rebuild, if the fault returned soon after the last one.
const REBUILD_BACKOFF: Duration = Duration::from_secs(900);
/// A node that diverges again after its second consecutive rebuild waits this long, and a minute longer after each
/// further one.
const DIVERGENCE_BACKOFF_STEP: Duration = Duration::from_secs(60);
/// The limit of that wait. It must be below the window in which rebuilds count as consecutive.
const DIVERGENCE_BACKOFF_MAX: Duration = Duration::from_secs(480);
/// A fault that starts this long after a rebuild is treated as a new one.
const NEW_FAULT_AFTER: Duration = Duration::from_secs(60);

/// Errors that mean different data or history: the source has purged a needed binlog (1236), or the replica cannot
/// apply the primary's change.
const PERMANENT_ERRORS: &[u32] = &[
    1007, 1008, 1032, 1049, 1050, 1051, 1054, 1060, 1061, 1062, 1068, 1072, 1091, 1118, 1136, 1146, 1236, 1304, 1305,
    1347, 1359, 1360, 1396, 1451, 1452, 1524, 1535, 1590, 1594, 1677, 1950,
];
/// Errors about connections, locks, memory, space, accounts or settings, which a rebuild would not fix.
const TRANSIENT_ERRORS: &[u32] = &[
    3, 28, 1021, 1026, 1037, 1038, 1040, 1041, 1045, 1053, 1114, 1129, 1130, 1135, 1152, 1158, 1159, 1160, 1161, 1184,
    1189, 1190, 1203, 1205, 1213, 1218, 1226, 1227, 1317, 1418, 1593, 1595, 1927, 1969, 2002, 2003, 2005, 2006, 2013,
    2026, 2055,
];

/// Why a node needs a rebuild.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RebuildNeed<'a> {
    pub(crate) why: RebuildCause<'a>,
    /// The end of the grace period or backoff, if it is still running.
    pub(crate) until: Option<Moment>,
    /// Whether the wait is a backoff after a recent rebuild that did not help.
    pub(crate) backoff: bool,
}

/// Why a replica needs a rebuild, if it does. This needs an open epoch, because the authoritative history is undecided
/// before.
pub(crate) fn rebuild_need<'a>(view: &ClusterView<'a>, node: &'a NodeId) -> Option<RebuildNeed<'a>> {
    if view.state.phase != Phase::Open || view.state.primary.as_ref() == Some(node) {
        return None;
    }
    let report = view.fresh_report(node).filter(|report| view.is_registered(report))?;
    if let Some(why) = diverged(view, node) {
        let until = divergence_backoff(view, node).filter(|until| *until > view.now);
        return Some(RebuildNeed {
            why: RebuildCause::Diverged(why),
            until,
            backoff: until.is_some(),
        });
    }
    // On a full disk, the disk is the cause, and a copy would need space too.
    if outdated(view, node).is_some() || view.disk_stall(node).is_some() {
        return None;
    }
    let fault = view.observed.faults.get(node)?;
    let (why, wait) = classify_fault(view, report, fault)?;
    let grace_end = fault.since.max(view.observed.phase_since).after(wait);
    // No backoff applies to an empty directory: it has nothing to lose, and is new because its disk was replaced.
    let is_data_missing = matches!(&fault.kind, FaultKind::Starting { exit, .. } if exit.code == ExitKind::DataMissing);
    let replaced_at = view
        .observed
        .replaced_at
        .get(node)
        .filter(|_| !report.pristine && !is_data_missing);
    // The last rebuild failed to help only if the fault started soon after it.
    let ineffective_rebuild = replaced_at.filter(|replaced_at| fault.since < replaced_at.after(NEW_FAULT_AFTER));
    let backoff = ineffective_rebuild
        .map(|replaced_at| replaced_at.after(REBUILD_BACKOFF))
        .filter(|backoff| *backoff > grace_end);
    let until = backoff.unwrap_or(grace_end);
    Some(RebuildNeed {
        why,
        until: (until > view.now).then_some(until),
        backoff: backoff.is_some(),
    })
}

/// The end of the backoff for a node that keeps diverging. Repeated divergence means that its cause persists, usually
/// an application that bypasses the proxy, and each copy loads its source.
fn divergence_backoff(view: &ClusterView<'_>, node: &NodeId) -> Option<Moment> {
    let repeats = *view.observed.repeat_replacements.get(node)?;
    let wait = DIVERGENCE_BACKOFF_STEP
        .saturating_mul(repeats)
        .min(DIVERGENCE_BACKOFF_MAX);
    Some(view.observed.replaced_at.get(node)?.after(wait))
}

/// The cause of a fault that calls for a rebuild, and how long it must last first.
fn classify_fault<'a>(
    view: &ClusterView<'a>,
    report: &'a AgentReport,
    fault: &'a PersistentFault,
) -> Option<(RebuildCause<'a>, Duration)> {
    let lasted = view.now.since(fault.since);
    match (&fault.kind, &report.server) {
        (FaultKind::Replication { error }, ServerState::Running { facts, .. }) => {
            // A retry may be running, and a replica that has all the primary's transactions needs no rebuild.
            if (facts.applier_running && facts.io_thread == IoThread::Yes) || !is_behind_primary(view, facts) {
                return None;
            }
            let wait = match error.number {
                Some(number) if TRANSIENT_ERRORS.contains(&number) => return None,
                Some(number) if PERMANENT_ERRORS.contains(&number) => PERMANENT_ERROR_WAIT,
                _ => UNKNOWN_ERROR_WAIT,
            };
            Some((RebuildCause::ReplicationStopped(lasted, error), wait))
        }
        (FaultKind::Stuck { why }, _) if why.code == StuckCode::ApplierStopped => None,
        (FaultKind::Stuck { why }, ServerState::Running { facts, .. }) if is_behind_primary(view, facts) => {
            // The agent has identified damage that only a rebuild repairs.
            let wait = if why.code == StuckCode::LogDamaged {
                PERMANENT_ERROR_WAIT
            } else {
                UNKNOWN_ERROR_WAIT
            };
            Some((RebuildCause::Stuck(lasted, why), wait))
        }
        (FaultKind::Starting { exit, .. }, ServerState::Down { .. } | ServerState::Starting)
            if exit.code == ExitKind::DataMissing =>
        {
            Some((RebuildCause::DataMissing(exit), PERMANENT_ERROR_WAIT))
        }
        (FaultKind::Starting { failures, exit, .. }, ServerState::Down { .. } | ServerState::Starting)
            if *failures >= FAILED_STARTS =>
        {
            let why = RebuildCause::StartFails {
                failures: *failures,
                lasted,
                exit,
            };
            Some((why, FAILED_STARTS_WAIT))
        }
        _ => None,
    }
}

/// Whether the primary has written more than this node has applied.
fn is_behind_primary(view: &ClusterView<'_>, replica_facts: &ServerFacts) -> bool {
    let primary = view
        .state
        .primary
        .as_ref()
        .and_then(|primary| view.fresh_report(primary));
    primary
        .and_then(server_facts)
        .is_some_and(|primary_facts| !replica_facts.applied.covers(&primary_facts.binlog_pos))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_error_both_passes_and_lasts() {
        assert!(PERMANENT_ERRORS.iter().all(|number| !TRANSIENT_ERRORS.contains(number)));
        for list in [PERMANENT_ERRORS, TRANSIENT_ERRORS] {
            assert!(list.is_sorted(), "{list:?}");
        }
    }
}
