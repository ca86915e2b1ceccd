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
