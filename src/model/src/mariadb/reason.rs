//! Why a server exited or an order is stuck: a code for decisions, and a message for display.

use std::fmt;
use std::ops::Deref;

use serde::{Deserialize, Serialize};

/// A code with its message. A plain string converts to the default code, regardless of its content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coded<C> {
    /// The code that decisions use.
    pub code: C,
    /// The message for operators.
    pub text: String,
    /// The error of the failed step, if that is the reason. Agents before 0.3.0 do not report it.
    #[serde(skip)]
    pub step_error: Option<StepError>,
}

/// Identifies the error of a step that an agent ran on its server, so that two failures can be compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepError {
    /// What went wrong.
    pub kind: StepErrorKind,
    /// MariaDB's error number, if the server returned an error.
    pub number: Option<u16>,
}

/// The ways in which a step fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StepErrorKind {
    /// A statement or the connection failed.
    Sql,
    /// The server did not answer in time.
    Timeout,
    /// A log file could not be read.
    Log,
    /// A replication thread did not stop.
    StillReplicating,
    /// Received transactions are not applied yet.
    Unapplied,
    /// The SQL thread is not running.
    ApplierStopped,
    /// Sessions from before the promotion do not end.
    OldSessions,
    /// Semi-sync is not enabled.
    NotArmed,
    /// Commits could not be frozen.
    NotFrozen,
    /// A kind from a newer version.
    #[serde(other)]
    Other,
}

/// Why a server is not running.
pub type ExitReason = Coded<ExitKind>;

/// Why an agent cannot execute its order.
pub type StuckReason = Coded<StuckCode>;

/// The exits that the planner distinguishes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ExitKind {
    /// A clean shutdown. Agents only use SIGKILL, so an operator requested it.
    Shutdown,
    /// The server was not started because its data files were deleted.
    DataMissing,
    /// Any other exit, or a code from a newer version.
    #[default]
    #[serde(other)]
    Other,
}

/// The causes of a stuck node that the planner and `doctor` distinguish.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StuckCode {
    /// An operator or a backup tool stopped the SQL thread. The data is intact.
    ApplierStopped,
    /// A binlog or relay log is corrupt, which requires a rebuild.
    LogDamaged,
    /// The server has not been promoted since it last started.
    NotPromoted,
    /// The replica cannot connect to the primary.
    SourceUnreachable,
    /// The primary refuses the replication account. The planner derives this from the replication error.
    AccessDenied,
    /// The node has less than its watermark. The planner derives this from its reports.
    Rewound,
    /// Any other cause, or a code from a newer version.
    #[default]
    #[serde(other)]
    Other,
}

impl StuckCode {
    /// The stable name of the code.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ApplierStopped => "applier_stopped",
            Self::LogDamaged => "log_damaged",
            Self::NotPromoted => "not_promoted",
            Self::SourceUnreachable => "source_unreachable",
            Self::AccessDenied => "access_denied",
            Self::Rewound => "rewound",
            Self::Other => "other",
        }
    }
}

impl<C> Coded<C> {
    /// Pairs a code with its message.
    #[must_use]
    pub fn new(code: C, text: impl Into<String>) -> Self {
        Self {
            code,
            text: text.into(),
            step_error: None,
        }
    }
}

impl<C: Default> From<String> for Coded<C> {
    fn from(text: String) -> Self {
        Self::new(C::default(), text)
    }
}

impl<C: Default> From<&str> for Coded<C> {
    fn from(text: &str) -> Self {
        Self::new(C::default(), text)
    }
}

impl<C> Deref for Coded<C> {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl<C> fmt::Display for Coded<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
