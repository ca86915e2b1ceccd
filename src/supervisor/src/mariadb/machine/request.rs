//! What operators may ask for, and the answers.

use std::time::Duration;

use quorate_model::{Epoch, NodeId, OperationId};

use crate::runner::RequestId;

/// A request and who made it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Asked {
    /// Echoed in the answer.
    pub id: RequestId,
    /// The authenticated name of the operator.
    pub by: String,
    /// What.
    pub request: Request,
}

/// What an operator may ask for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Hand the primary role over.
    Switchover {
        /// To whom; none means the best.
        to: Option<NodeId>,
        /// Why.
        why: String,
        /// Only if this is still the epoch.
        epoch: Option<Epoch>,
        /// Only say what would happen.
        dry_run: bool,
    },
    /// Replace the data directory of a node by a copy of another one's.
    Rebuild {
        /// The node.
        node: NodeId,
        /// From whom; none means the replica that serves least.
        from: Option<NodeId>,
        /// Commits may go on without protection meanwhile, if nobody else can acknowledge.
        unprotected: bool,
        /// The node is lost for good, and with it acknowledged writes that only it may have had.
        accept_loss: bool,
        /// Why.
        why: String,
        /// Only say what would happen.
        dry_run: bool,
    },
    /// Call a rebuild off that has not replaced anything yet.
    CancelRebuild {
        /// The node.
        node: NodeId,
        /// Why.
        why: String,
    },
    /// No automatic action from now on.
    Pause {
        /// Why.
        why: String,
        /// It ends by itself after so long; none waits for [`Request::Resume`].
        lasts: Option<Duration>,
    },
    /// Automatic action again.
    Resume {
        /// Why.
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
    /// Supervise this cluster no longer, for ever.
    Remove {
        /// Why.
        why: String,
    },
    /// An audit entry for something that is done outside the agreed state.
    Note {
        /// What was done.
        what: String,
        /// Why.
        why: String,
    },
}

/// A request was carried out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Done {
    /// It is committed.
    Committed {
        /// The key under which the journal has it.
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

/// What a rebuild would do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RebuildPreview {
    /// The present epoch.
    pub epoch: Epoch,
    /// Whose directory would be replaced.
    pub node: NodeId,
    /// Where the copy would come from.
    pub from: NodeId,
    /// Size of the source's data directory, once it was measured.
    pub bytes: Option<u64>,
    /// Transactions that are known to be lost with the node, if it is given up.
    pub lost: Option<u64>,
}

/// What a switchover would do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SwitchoverPreview {
    /// The present epoch.
    pub epoch: Epoch,
    /// Who leads.
    pub from: NodeId,
    /// Who would.
    pub to: NodeId,
    /// Transactions that the successor has not applied yet.
    pub backlog: u64,
    /// Longest freeze of commits; after it the switchover is aborted.
    pub freeze_limit: Duration,
}
