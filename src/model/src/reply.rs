//! The result of a committed command.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{ClusterId, Epoch, NodeId};

/// The result of applying a committed command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "reply")]
pub enum Reply {
    /// It took effect.
    Applied {
        /// Its log index.
        index: u64,
    },
    /// It was applied before under the same key.
    Repeated {
        /// The log index of the original command.
        index: u64,
    },
    /// It had no effect.
    Refused {
        /// The reason.
        why: Refusal,
    },
}

/// Why a committed command had no effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "code")]
pub enum Refusal {
    /// It belongs to another epoch.
    StaleEpoch {
        /// The current epoch.
        current: Epoch,
    },
    /// The phase does not allow it.
    WrongPhase {
        /// A message for operators.
        why: String,
    },
    /// It names a node that is not declared.
    UnknownNode {
        /// The node.
        node: NodeId,
    },
    /// No such cluster was ever declared.
    UnknownCluster {
        /// The cluster.
        cluster: ClusterId,
    },
    /// The cluster was removed, and its id cannot be reused.
    Removed {
        /// The cluster.
        cluster: ClusterId,
    },
    /// The state already matches the command.
    NoChange,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::StaleEpoch { current } => write!(f, "stale epoch: epoch {current} is agreed"),
            Self::WrongPhase { why } => f.write_str(why),
            Self::UnknownNode { node } => write!(f, "node `{node}` is not declared"),
            Self::UnknownCluster { cluster } => write!(f, "cluster `{cluster}` is not declared"),
            Self::Removed { cluster } => {
                write!(
                    f,
                    "cluster `{cluster}` was removed; give a new cluster an id of its own"
                )
            }
            Self::NoChange => f.write_str("already so"),
        }
    }
}
