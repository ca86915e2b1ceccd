//! What keeps a node from going on by itself, as several reports in a row show it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Moment;
use crate::mariadb::{AgentReport, ExitReason, GtidSet, IoThread, Progress, ServerFacts, ServerState, StuckReason};

/// Replication that stopped is taken up again every few seconds, and then shows no error for a moment. Only a longer calm ends it.
const RETRY_GAP: Duration = Duration::from_secs(5);

/// A trouble that lasts. It ends when the node moves on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ailment {
    /// Since when nothing has moved.
    pub since: Moment,
    /// When a report last showed it.
    pub last: Moment,
    /// What it is.
    pub kind: Ailing,
    /// What had been applied when it began.
    pub applied: GtidSet,
}

/// Kinds of trouble.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "kind")]
pub enum Ailing {
    /// A replication thread stopped with an error.
    Replication {
        /// The server's words, with its number.
        error: String,
    },
    /// The server ends while it starts.
    Starting {
        /// How many starts failed, one after the other.
        failures: u32,
        /// The last of them, see [`AgentReport::boot_nonce`].
        boot: u64,
        /// How the last one ended.
        exit: ExitReason,
    },
    /// The server runs, and its agent cannot carry out the order.
    Stuck {
        /// The agent's reason.
        why: StuckReason,
    },
}

impl Ailment {
    /// What a report makes of what was known before it.
    pub(crate) fn after(before: Option<Self>, at: Moment, report: &AgentReport) -> Option<Self> {
        let position = facts(report).map(|facts| &facts.applied);
        // No server starts on a full disk, which says nothing of its data. The count begins once there is room.
        if position.is_none() && report.findings.iter().any(|finding| finding.code == "disk.full") {
            return None;
        }
        let moved = |before: &Self| position.is_some_and(|position| *position != before.applied);
        let before = before.filter(|before| !moved(before));
        let Some(kind) = Ailing::of(report, before.as_ref()) else {
            return before.filter(|before| match before.kind {
                Ailing::Starting { .. } => position.is_none(),
                Ailing::Replication { .. } | Ailing::Stuck { .. } => at.since(before.last) <= RETRY_GAP,
            });
        };
        let same = before.filter(|before| std::mem::discriminant(&before.kind) == std::mem::discriminant(&kind));
        Some(Self {
            since: same.map_or(at, |before| before.since),
            last: at,
            kind,
            applied: position.cloned().unwrap_or_default(),
        })
    }
}

impl Ailing {
    /// What is wrong by this report alone; of failed starts it needs to know how many there were.
    fn of(report: &AgentReport, before: Option<&Ailment>) -> Option<Self> {
        match &report.server {
            ServerState::Running { facts, .. } => {
                let replicates = facts.applier && facts.io == IoThread::Yes;
                match (&facts.replication_error, &report.progress) {
                    (Some(error), _) if !replicates => Some(Self::Replication { error: error.clone() }),
                    (_, Progress::Stuck { why, .. }) => Some(Self::Stuck { why: why.clone() }),
                    _ => None,
                }
            }
            ServerState::Starting => None,
            ServerState::Down { exit } => {
                let failed = match before.map(|before| &before.kind) {
                    Some(Self::Starting { failures, boot, .. }) if *boot == report.boot_nonce => *failures,
                    Some(Self::Starting { failures, .. }) => failures.saturating_add(1),
                    _ => 1,
                };
                Some(Self::Starting {
                    failures: failed,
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
