//! The operator's next step while writes are blocked.

use quorate_model::{Finding, NodeId};

use super::node::Partition;

/// What an operator should do to restore writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Remedy<'a> {
    /// Free the disks, then apply the other remedy, if there is one.
    FreeSpaceFirst(FreeSpace<'a>, Option<Box<Self>>),
    /// No acknowledged write is missing, but only one node is available.
    StartSecondNode(StartNode<'a>),
    /// Every node is lost.
    StartAllNodes(Vec<&'a NodeId>),
    /// Every node is lost, and the named one was only stopped for an optional rebuild.
    StartAllNodesOrCancelRebuild(Vec<&'a NodeId>, &'a NodeId),
    /// Cancel the optional rebuild of `node`, so that its directory counts again, and bring back the nodes in `silent`.
    CancelRebuild {
        node: &'a NodeId,
        risk: WritesAtRisk<'a>,
        silent: Vec<&'a NodeId>,
    },
    /// The election waits only for members that hang.
    RestartHungMembers(Vec<&'a NodeId>),
    /// Bring back `needed`. As the last resort, declare the `lost` nodes permanently lost.
    RestoreOrAcceptLoss {
        needed: Vec<&'a NodeId>,
        risk: WritesAtRisk<'a>,
        lost: Vec<&'a NodeId>,
    },
    /// Give up `members`, which can never vouch. No other node is missing.
    AcceptLossOfMembers {
        members: Vec<&'a NodeId>,
        successor: &'a NodeId,
        risk: WritesAtRisk<'a>,
    },
    /// Bring back the nodes in `silent`, then give up `members`, which can never vouch.
    RestoreThenAcceptLossOfMembers {
        members: Vec<&'a NodeId>,
        silent: Vec<&'a NodeId>,
        risk: WritesAtRisk<'a>,
    },
    /// Bring back the old primary. As the last resort, let `next_primary` skip the transaction that it cannot apply.
    RestoreOrSkipTransaction {
        silent: &'a NodeId,
        next_primary: &'a NodeId,
    },
    /// The node that could become primary has a disk that accepts no writes.
    RepairCandidateDisk(&'a NodeId, DiskRemedy<'a>),
    CheckHungCandidate {
        next_primary: &'a NodeId,
        failover: Failover,
        hung: Option<&'a NodeId>,
    },
    /// `next_primary` could become primary, but no replica could acknowledge its writes.
    ProvideAcknowledger {
        next_primary: &'a NodeId,
        full_disk: Option<&'a NodeId>,
        repair: Option<ReplicaRepair<'a>>,
        start: StartNode<'a>,
        quick_fixes: Box<QuickFixes<'a>>,
    },
    RepairRouterNetwork(&'a NodeId, Failover),
    RepairSupervisorNetwork(&'a NodeId),
    StartAgents,
    /// The silent nodes may still commit. The other remedy applies if they are down.
    CheckForPartition(Option<Box<Self>>),
    /// The agent's finding has the remedy.
    FromFinding(&'a Finding),
    /// The only replica that receives was about to leave the ack set. The supervisors must let it acknowledge again.
    AwaitReadmission,
    FindBlockingLock {
        primary: &'a NodeId,
        paused: bool,
    },
    CheckHungPrimary {
        primary: &'a NodeId,
        failover: Failover,
        hung: Option<&'a NodeId>,
    },
    RepairPrimaryDisk {
        disk: DiskRemedy<'a>,
        failover: Failover,
        unprotected: Option<RunUnprotected<'a>>,
    },
    /// The primary works, and its commits wait for any replica.
    RestoreReplica {
        how: ReplicaRecovery<'a>,
        paused: bool,
        quick_fixes: QuickFixes<'a>,
    },
    AwaitLogCatchUp,
    QueryOtherSupervisorUnlessNew,
    /// This supervisor has no quorum. The text is the remedy of its plan, which applies if the silent nodes are down.
    QueryOtherSupervisor(Option<&'a str>),
}

/// The writes that are lost if the missing nodes are given up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum WritesAtRisk<'a> {
    /// The epoch has not opened, and this node has everything that its election required.
    NoneBeforeOpening(&'a NodeId),
    /// This node has every acknowledged write. The listed ones may have later writes, which readers may have seen.
    OnlyUnconfirmed(&'a NodeId, Vec<&'a NodeId>),
    /// The missing nodes may have acknowledged writes that this node lacks.
    MaybeOnMissingNodes(&'a NodeId),
    /// This node is itself a missing member. The listed ones may have acknowledged writes that it lacks.
    MaybeOnOtherNodes(&'a NodeId, Vec<&'a NodeId>),
    /// No node is left that could have the acknowledged writes that this one lacks.
    Unrecoverable(&'a NodeId),
}

/// Free every disk that accepts no writes. A write needs two nodes, so one disk may not be enough.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FreeSpace<'a> {
    pub(crate) first: &'a NodeId,
    pub(crate) more: Vec<&'a NodeId>,
}

/// Start another node. The running ones in `ineligible` do not count, because their directories are new.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StartNode<'a> {
    pub(crate) ineligible: Vec<&'a NodeId>,
}

/// Free the disk of the node that should be primary, then start a second node if it is alone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DiskRemedy<'a> {
    pub(crate) disks: FreeSpace<'a>,
    pub(crate) then: Option<StartNode<'a>>,
}

/// How to let a running replica replicate again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReplicaRepair<'a> {
    OpenFirewalls(Partition<'a>),
    FixReplication(&'a NodeId),
}

/// Faster ways to restore writes than waiting for a missing replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct QuickFixes<'a> {
    pub(crate) hung: Option<&'a NodeId>,
    pub(crate) cancel_rebuild: Option<&'a NodeId>,
    pub(crate) unprotected: Option<RunUnprotected<'a>>,
}

/// Let `next_primary` continue without a replica, by rebuilding `replica` with `--unprotected`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RunUnprotected<'a> {
    pub(crate) next_primary: &'a NodeId,
    pub(crate) replica: &'a NodeId,
    pub(crate) paused: bool,
}

/// When another node may replace the primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failover {
    Automatic,
    AfterResume,
}

/// How to bring back a replica of a working primary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReplicaRecovery<'a> {
    FreeDisk(FreeSpace<'a>),
    CheckConnectionTo(&'a NodeId),
    CheckMachine,
}
