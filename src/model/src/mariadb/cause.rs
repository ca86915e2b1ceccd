//! The reasons for which a MariaDB cluster begins an epoch.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::NodeId;

/// Why an epoch begins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "cause")]
pub enum Cause {
    /// The first primary.
    Bootstrap,
    /// The primary's server ended or was restarted.
    PrimaryDown,
    /// The primary's agent stopped reporting.
    PrimarySilent,
    /// The primary is running, but no replica can acknowledge its commits.
    ReplicationCut,
    /// The primary's disk accepts no writes.
    DiskStalled,
    /// The elected candidate failed before it opened, or was not ready while another node was.
    CandidateLost,
    /// A planned change of primary, requested by an operator or the planner.
    Switchover {
        /// The new primary; none selects the best candidate.
        target: Option<NodeId>,
        /// The reason.
        why: String,
    },
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bootstrap => f.write_str("first primary"),
            Self::PrimaryDown => f.write_str("the primary's server ended"),
            Self::PrimarySilent => f.write_str("the primary is silent"),
            Self::ReplicationCut => f.write_str("no replica can acknowledge the primary"),
            Self::DiskStalled => f.write_str("the primary's disk takes no writes"),
            Self::CandidateLost => f.write_str("the elected candidate was lost, or did not get ready"),
            Self::Switchover {
                target: Some(target),
                why,
            } => {
                write!(f, "switchover to {target}: {why}")
            }
            Self::Switchover { target: None, why } => write!(f, "switchover: {why}"),
        }
    }
}
