//! Why an operator's request is refused.

use quorate_model::mariadb::Phase;
use quorate_model::{Epoch, NodeId};

/// The ID of a request, chosen by the IO layer that submits it.
pub type RequestId = u64;

/// Why a request failed. Nothing was changed, except after [`Denied::LeadershipLost`], whose outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Denied {
    /// This supervisor is not the leader.
    NotLeader,
    /// No quorum has acknowledged this leader recently.
    NoQuorum,
    /// Leadership ended while the change was in flight. The events show whether it was committed.
    LeadershipLost,
    /// Automatic action is paused.
    Paused {
        /// The operator who paused it.
        by: String,
        /// The operator's reason.
        why: String,
    },
    /// The epoch is not open.
    NotOpen {
        /// Its current phase.
        phase: Phase,
    },
    /// The request names an epoch that is not the current one.
    StaleEpoch {
        /// The current epoch.
        current: Epoch,
    },
    /// No such node is declared.
    UnknownNode {
        /// The node.
        node: NodeId,
    },
    /// The cluster's state does not allow it, for example because no suitable node can take over.
    PreconditionFailed {
        /// The reason.
        why: String,
        /// The remedy.
        hint: String,
    },
    /// A server that the plan depends on did not answer, or returned an error.
    ServerFailed {
        /// The error.
        why: String,
        /// The remedy.
        hint: String,
    },
    /// The state machine refused it.
    Refused {
        /// The reason.
        why: String,
    },
    /// The proposal did not enter the Raft log.
    NotCommitted {
        /// The reason.
        why: String,
    },
    /// The operation needs log format 3, which is not in use yet.
    NotReplicated,
    /// A parameter is wrong.
    Invalid {
        /// The problem.
        why: String,
        /// The remedy.
        hint: String,
    },
    /// The request names something that does not exist.
    Unknown {
        /// Its kind, such as `job`.
        what: &'static str,
        /// Its name.
        name: String,
    },
    /// Too many requests are queued.
    Busy,
    /// The audit found a defect in the plan. No action is taken while it persists.
    Defect,
}
