//! What the agents of Redis and SeaweedFS have in common in their reports and orders.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::UnixMillis;
use crate::mariadb::Pause;

/// The state of the server process that an agent runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProcessState {
    /// Not started: the agent is checking that a start loses no data.
    #[default]
    Waiting,
    /// Started, and has not answered yet.
    Starting,
    /// Loading its data set, from disk or from its master.
    Loading,
    /// Answers requests.
    Running,
    /// Has answered before, and does not now.
    Unresponsive,
    /// Stopped by a signal or a debugger.
    Frozen,
    /// Shutting down on request.
    Stopping,
    /// The process has exited.
    Exited,
}

impl ProcessState {
    /// Every state.
    pub const ALL: [Self; 8] = [
        Self::Waiting,
        Self::Starting,
        Self::Loading,
        Self::Running,
        Self::Unresponsive,
        Self::Frozen,
        Self::Stopping,
        Self::Exited,
    ];

    /// The name in JSON and in metric labels.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Starting => "starting",
            Self::Loading => "loading",
            Self::Running => "running",
            Self::Unresponsive => "unresponsive",
            Self::Frozen => "frozen",
            Self::Stopping => "stopping",
            Self::Exited => "exited",
        }
    }
}

/// Why an agent takes no automatic action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AutomationBlocker {
    /// The cluster is paused.
    Paused,
    /// The cluster has `repair: manual`.
    Manual,
    /// The node concerned is in maintenance mode.
    Maintenance,
}

impl fmt::Display for AutomationBlocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Paused => "the cluster is paused",
            Self::Manual => "the cluster has `repair: manual`",
            Self::Maintenance => "the node is in maintenance mode",
        })
    }
}

/// Agents apply the expiry themselves, because no supervisor may be up to commit it.
pub(crate) fn is_pause_active(pause: Option<&Pause>, now: UnixMillis) -> bool {
    pause.is_some_and(|pause| pause.until.is_none_or(|until| now < until))
}
