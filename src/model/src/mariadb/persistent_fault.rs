//! Tracks faults that persist across consecutive reports of a node.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::mariadb::{
    AgentReport, ExitReason, GtidSet, IoThread, Progress, ReplicationError, ServerFacts, ServerState, StuckReason,
};
use crate::{FindingCode, Moment};

/// Agents restart stopped replication every few seconds, which briefly clears the error. A fault ends only after it has
/// been absent for this long.
const RETRY_GAP: Duration = Duration::from_secs(5);

/// A fault that persists across reports. It ends when the node's applied position changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PersistentFault {
    /// When the fault was first reported.
    pub since: Moment,
    /// When a report last showed it.
    pub last: Moment,
    /// The kind of fault.
    pub kind: FaultKind,
    /// The node's applied position during the fault.
    pub applied: GtidSet,
}

/// The kinds of persistent fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "kind")]
pub enum FaultKind {
    /// A replication thread stopped with an error.
    Replication {
        /// The server's error message and number.
        error: ReplicationError,
    },
    /// The server exits during startup.
    Starting {
        /// The number of consecutive failed starts.
        failures: u32,
        /// The [`AgentReport::boot_nonce`] of the last failed start.
        boot: u64,
        /// The exit reason of the last failed start.
        exit: ExitReason,
    },
    /// The server runs, and its agent cannot carry out the order.
    Stuck {
        /// The agent's reason.
        why: StuckReason,
    },
}

impl PersistentFault {
    /// Returns the node's fault after `report`, given the previous one.
    pub(crate) fn update(before: Option<Self>, at: Moment, report: &AgentReport) -> Option<Self> {
        let position = facts(report).map(|facts| &facts.applied);
        // No server starts on a full disk, so these failures do not indicate bad data. Counting starts once space is
        // free.
        if position.is_none()
            && report
                .findings
                .iter()
                .any(|finding| finding.code == FindingCode::DiskFull)
        {
            return None;
        }
        let position_changed = |before: &Self| position.is_some_and(|position| *position != before.applied);
        let before = before.filter(|before| !position_changed(before));
        let Some(kind) = FaultKind::from_report(report, before.as_ref()) else {
            return before.filter(|before| match before.kind {
                FaultKind::Starting { .. } => position.is_none(),
                FaultKind::Replication { .. } | FaultKind::Stuck { .. } => at.since(before.last) <= RETRY_GAP,
            });
        };
        let same_kind = before.filter(|before| std::mem::discriminant(&before.kind) == std::mem::discriminant(&kind));
        Some(Self {
            since: same_kind.map_or(at, |before| before.since),
            last: at,
            kind,
            applied: position.cloned().unwrap_or_default(),
        })
    }
}

impl FaultKind {
    /// The fault that this report shows. `before` supplies the count of failed starts.
    fn from_report(report: &AgentReport, before: Option<&PersistentFault>) -> Option<Self> {
        match &report.server {
            ServerState::Running { facts, .. } => {
                let is_replicating = facts.applier_running && facts.io_thread == IoThread::Yes;
                match (&facts.replication_error, &report.progress) {
                    (Some(error), _) if !is_replicating => Some(Self::Replication { error: error.clone() }),
                    (_, Progress::Stuck { why, .. }) => Some(Self::Stuck { why: why.clone() }),
                    _ => None,
                }
            }
            ServerState::Starting => None,
            ServerState::Down { exit } => {
                let failed_starts = match before.map(|before| &before.kind) {
                    Some(Self::Starting { failures, boot, .. }) if *boot == report.boot_nonce => *failures,
                    Some(Self::Starting { failures, .. }) => failures.saturating_add(1),
                    _ => 1,
                };
                Some(Self::Starting {
                    failures: failed_starts,
                    boot: report.boot_nonce,
                    exit: exit.clone()?,
                })
            }
        }
    }
}

const fn facts(report: &AgentReport) -> Option<&ServerFacts> {
    match &report.server {
        ServerState::Running { facts, .. } => Some(facts),
        ServerState::Down { .. } | ServerState::Starting => None,
    }
}
