//! Why an operator's request is refused.

use quorate_model::mariadb::Phase;
use quorate_model::{Epoch, NodeId};

/// Number of a request, chosen by the shell.
pub type RequestId = u64;

/// A request was not carried out, and nothing was changed (except for [`Denied::LeadershipLost`], where it is not known).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Denied {
    /// Ask the leader.
    NotLeader,
    /// This leader has no quorum's word.
    NoQuorum,
    /// Leadership ended while it was under way: look at the events whether it was committed.
    LeadershipLost,
    /// Automatic action is paused.
    Paused {
        /// By whom.
        by: String,
        /// Why.
        why: String,
    },
    /// The epoch is not open.
    NotOpen {
        /// What it is.
        phase: Phase,
    },
    /// The epoch moved on.
    StaleEpoch {
        /// The present one.
        current: Epoch,
    },
    /// No such node is declared.
    UnknownNode {
        /// The node.
        node: NodeId,
    },
    /// Nobody, or not the one asked for, can take over now.
    Unfit {
        /// Why.
        why: String,
        /// What to do.
        hint: String,
    },
    /// A server that the plan depends on did not answer, or returned an error.
    ServerFailed {
        /// The error.
        why: String,
        /// What to do.
        hint: String,
    },
    /// The state machine refused it.
    Refused {
        /// Why.
        why: String,
    },
    /// Raft did not take it.
    NotCommitted {
        /// Why.
        why: String,
    },
    /// The operation needs log format 3, which is not in use yet.
    NotReplicated,
    /// A parameter is wrong.
    Invalid {
        /// The problem.
        why: String,
        /// What to do.
        hint: String,
    },
    /// The request names something that does not exist.
    Unknown {
        /// Its kind, such as `job`.
        what: &'static str,
        /// Its name.
        name: String,
    },
    /// Too many requests wait.
    Busy,
    /// The audit found a defect in the plan; nothing is done until it is gone.
    Defect,
}
