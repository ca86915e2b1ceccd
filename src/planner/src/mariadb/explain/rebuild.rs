//! Why a node is rebuilt, and what a rebuild waits for.

use std::time::Duration;

use quorate_model::mariadb::ReplicationError;
use quorate_model::{Epoch, NodeId};

use super::node::{Divergence, Stall, VersionConflict};

/// Why the planner rebuilds a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RebuildCause<'a> {
    NeedsSeed,
    PrimaryHasLocalChange(&'a NodeId, &'a str),
    Diverged(Divergence<'a>),
    ReplicationStopped(Duration, &'a ReplicationError),
    Stuck(Duration, &'a str),
    DataMissing(&'a str),
    StartFails {
        failures: u32,
        lasted: Duration,
        exit: &'a str,
    },
}

/// Why the planner cancels a rebuild.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CancelCause {
    BecamePrimary,
    Undeclared,
}

/// The condition that defers a rebuild.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum RebuildWait<'a> {
    /// No node that has the seed is available.
    SeedHolder,
    Resume,
    RegisteredDirectory,
    SameVersion(VersionConflict<'a>),
    MaintenanceOrOperator(&'a NodeId),
    /// The node has data that was adopted after the cluster started, and so is outside the timeline.
    ForeignSeed(&'a NodeId),
    /// The setting `rebuild: manual`.
    ManualPolicy(&'a NodeId),
    CancelledByOperator(&'a NodeId),
    Backoff(&'a NodeId),
    GracePeriod,
    OtherRebuild(&'a NodeId),
    Source(Vec<IneligibleSource<'a>>),
    /// The ack set needs another healthy member first.
    AnotherMember(&'a NodeId),
    Maintenance,
}

/// Why a node's data directory may still be needed to prove that a candidate has every acknowledged write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProofDependency<'a> {
    IsPrimary(&'a NodeId),
    WasPrimary(Epoch, &'a NodeId),
    InAckSet(&'a NodeId),
}

/// Why a node cannot be the source of a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IneligibleSource<'a> {
    NotDeclared(&'a NodeId),
    SameNode(&'a NodeId),
    Silent(&'a NodeId, Duration),
    ServerDown(&'a NodeId),
    UnregisteredOrErrant(&'a NodeId),
    OtherVersion(VersionConflict<'a>),
    EpochNotOpen(Epoch),
    NotServing(&'a NodeId),
    NeedsRebuild(&'a NodeId),
    Hangs(&'a NodeId, Stall<'a>),
    NotReplicating(&'a NodeId),
    Lagging(&'a NodeId, Duration),
}
