//! Operator requests and their results.

use std::time::Duration;

use quorate_model::{Epoch, NodeId, OperationId};

use crate::runner::RequestId;

/// A request with its id and requester.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OperatorRequest {
    /// Echoed in the answer.
    pub id: RequestId,
    /// The authenticated name of the operator.
    pub by: String,
    /// The request.
    pub request: Request,
}

/// An operator's request for a MariaDB cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Switch over to another primary.
    Switchover {
        /// The new primary; none selects the best candidate.
        to: Option<NodeId>,
        /// The operator's reason.
        why: String,
        /// Refuse the request unless this is still the current epoch.
        epoch: Option<Epoch>,
        /// Only return the plan.
        dry_run: bool,
    },
    /// Replace a node's data directory with a copy from another node.
    Rebuild {
        /// The node.
        node: NodeId,
        /// The source; none lets the planner choose.
        from: Option<NodeId>,
        /// Commits may continue unprotected during the rebuild if no other replica can acknowledge.
        unprotected: bool,
        /// The node is permanently lost, and the operator accepts losing acknowledged writes that only it had.
        accept_loss: bool,
        /// The operator's reason.
        why: String,
        /// Only return the plan.
        dry_run: bool,
    },
    /// Cancel a rebuild that has not replaced the directory yet.
    CancelRebuild {
        /// The node.
        node: NodeId,
        /// The operator's reason.
        why: String,
    },
    /// Suspend automatic action.
    Pause {
        /// The operator's reason.
        why: String,
        /// The duration of the pause; none lasts until [`Request::Resume`].
        duration: Option<Duration>,
    },
    /// Resume automatic action.
    Resume {
        /// The operator's reason.
        why: String,
    },
    /// Begin or end maintenance of a node.
    Maintenance {
        /// The node.
        node: NodeId,
        /// Whether it begins.
        on: bool,
        /// The operator's reason.
        why: String,
        /// Only return the plan.
        dry_run: bool,
    },
    /// Permanently remove this cluster from supervision.
    Remove {
        /// The operator's reason.
        why: String,
    },
    /// Record an entry in the cluster's history for an action outside the replicated state.
    Note {
        /// The action.
        what: String,
        /// The operator's reason.
        why: String,
    },
}

/// The result of a successful request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Done {
    /// It is committed.
    Committed {
        /// Its key in the cluster's history of committed changes.
        operation: OperationId,
        /// The epoch after it.
        epoch: Epoch,
        /// Its log index.
        index: u64,
    },
    /// A dry run: nothing was changed.
    Preview(SwitchoverPreview),
    /// A dry run of a rebuild: nothing was changed.
    RebuildPreview(RebuildPreview),
    /// The steps of another dry run.
    Plan(Vec<String>),
}

/// The preview of a rebuild.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RebuildPreview {
    /// The current epoch.
    pub epoch: Epoch,
    /// The node whose directory would be replaced.
    pub node: NodeId,
    /// The source of the copy.
    pub from: NodeId,
    /// Size of the source's data directory, once it was measured.
    pub bytes: Option<u64>,
    /// The transactions known to be lost with the node, if it is declared lost.
    pub lost: Option<u64>,
}

/// The preview of a switchover.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SwitchoverPreview {
    /// The current epoch.
    pub epoch: Epoch,
    /// The current primary.
    pub from: NodeId,
    /// The new primary.
    pub to: NodeId,
    /// Transactions that the successor has not applied yet.
    pub backlog: u64,
    /// Longest freeze of commits; after it the switchover is aborted.
    pub freeze_limit: Duration,
}
