//! What the agents of Redis and SeaweedFS have in common in their reports and orders.

use std::fmt;
use std::time::Duration;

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

/// The result of an agent's probe of its host: a small synced write to the data directory every second, and the clock.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostProbe {
    /// The data directory; of several, the one with the worst result. Empty if the server has none.
    pub directory: String,
    /// Why the latest write failed, if it did.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<ProbeFault>,
    /// The duration of the latest write, or the age of the pending one if that is greater, in milliseconds.
    pub write_ms: u64,
    /// The host's wall clock when the report was sent.
    pub clock: UnixMillis,
    /// The recent connection attempts to each other host of the cluster.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<LinkProbe>,
}

/// An agent's recent attempts to connect to one other host.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LinkProbe {
    /// The host part of the other host's server addresses.
    pub peer: String,
    /// The number of attempts.
    pub sent: u8,
    /// How many of them were not answered in time. A refused connection is an answer.
    pub lost: u8,
}

impl LinkProbe {
    /// An attempt is counted for this long.
    pub const WINDOW: Duration = Duration::from_secs(4);

    /// The host part of `host:port`, as in [`peer`](Self::peer).
    #[must_use]
    pub fn host_of(address: &str) -> &str {
        address.rsplit_once(':').map_or(address, |(host, _)| host)
    }
}

impl HostProbe {
    /// A disk that takes this long for the probe's write is stalled.
    pub const STALLED_AFTER: Duration = Duration::from_secs(2);

    /// A probe that has only these links.
    #[must_use]
    pub fn of_links(links: &[LinkProbe]) -> Self {
        Self {
            links: links.to_vec(),
            ..Self::default()
        }
    }

    /// [`write_ms`](Self::write_ms) as a duration.
    #[must_use]
    pub const fn write_latency(&self) -> Duration {
        Duration::from_millis(self.write_ms)
    }

    /// Whether the disk is very slow, or hangs.
    #[must_use]
    pub fn is_stalled(&self) -> bool {
        self.write_latency() >= Self::STALLED_AFTER
    }

    /// Whether the disk fails writes for a reason other than a lack of space.
    #[must_use]
    pub fn refuses_writes(&self) -> bool {
        matches!(self.fault, Some(ProbeFault::ReadOnly | ProbeFault::WriteFailed))
    }
}

/// Why the write of a [`HostProbe`] failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProbeFault {
    /// The file system has no free space or inodes, or a quota is exceeded.
    Full,
    /// The file system is read-only.
    ReadOnly,
    /// Any other error of the disk or the directory, such as an I/O error.
    WriteFailed,
    /// The agent has run out of file descriptors, so the disk's state is unknown.
    NoDescriptors,
    /// A fault that only a newer release knows.
    #[serde(other)]
    Unknown,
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
