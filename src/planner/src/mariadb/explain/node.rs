//! The faults and conditions of a single node.

use std::time::Duration;

use quorate_model::mariadb::{Gtid, GtidSet, RebuildProgress, ReplicationError, Series};
use quorate_model::{Epoch, Finding, NodeId};

/// Why a running server cannot work now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stall<'a> {
    DiskBlocked(Duration),
    DiskFault(&'a Finding, Duration),
    ServerHangs(Duration),
}

/// Why the major versions of two nodes do not fit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VersionConflict<'a> {
    OlderThanSource {
        node: &'a NodeId,
        node_series: Series,
        source: &'a NodeId,
        source_series: Series,
    },
    CopyNeedsSameSeries {
        source: &'a NodeId,
        source_series: Series,
        node: &'a NodeId,
        node_series: Series,
    },
}

/// How a node's data differs from the primary's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Divergence<'a> {
    Errant(&'a NodeId, Gtid),
    LocalChange(&'a NodeId, &'a str),
    ApplierFailed(&'a NodeId, &'a ReplicationError),
}

/// A node whose position is below a watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Rewind<'a> {
    pub(crate) node: &'a NodeId,
    pub(crate) position: &'a GtidSet,
    pub(crate) watermark: &'a Gtid,
}

/// The condition that keeps a node from opening as soon as it is elected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Obstacle<'a> {
    Applying {
        node: &'a NodeId,
        missing: u64,
        apply_time: Duration,
    },
    ApplierLocked {
        node: &'a NodeId,
        missing: u64,
        lock: &'a Finding,
    },
    ApplierDelayed {
        node: &'a NodeId,
        missing: u64,
    },
    MissingPrivilege(&'a NodeId, &'a Finding),
    ApplierStopped(&'a NodeId),
    ApplierFailed(&'a NodeId, &'a ReplicationError),
}

/// A node that cannot connect to the proxy port of another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Partition<'a> {
    pub(crate) from: &'a NodeId,
    pub(crate) to: &'a NodeId,
    pub(crate) error: &'a str,
}

/// The detail of a node's condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NodeNote<'a> {
    NeverReported,
    Silent(Duration),
    ServerNotRunning,
    ServerExited(&'a str),
    AgentStopping,
    StartStalled(Stall<'a>),
    ServerStarting,
    Stalled(Stall<'a>),
    DirectoryReplaced,
    Rewound(Rewind<'a>),
    Diverged(Divergence<'a>),
    Outdated(VersionConflict<'a>),
    AwaitsPrimary,
    PrimaryUnreachable(&'a NodeId, &'a str),
    ReplicationStopped(&'a ReplicationError),
    OrderFails(&'a str),
    ApplierStopped,
    PrimaryIdle(Duration),
    Replicating,
    LaggingBecause(Duration, &'a Finding),
    Lagging(Duration),
    CopyStalled(&'a RebuildProgress),
    Rebuilding(&'a RebuildProgress),
    Serving(Epoch),
    CommitsWait(&'a Finding),
    ReadyToOpen,
    Busy(&'a str),
    Elected,
    AwaitsElection,
    ReadOnly,
    Receiving(&'a NodeId),
    Connecting(&'a NodeId),
    ChangingRole,
    ReportsServing(Epoch),
    ReportsFollowing(&'a NodeId, Epoch),
    ReportsPromise(Epoch),
}
