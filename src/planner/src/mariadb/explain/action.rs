//! The actions that a plan can defer.

use std::time::Duration;

use quorate_model::mariadb::{Admission, Evidence, Rebuild};
use quorate_model::{Cause, Epoch, Incarnation, NodeId};

use super::ackset::RemovalCause;
use super::rebuild::RebuildCause;

/// A deferred action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action<'a> {
    Everything,
    SeedCopy(&'a NodeId),
    SeedCopies,
    FirstPrimary,
    Election(Epoch),
    ElectionOf(&'a NodeId, Epoch),
    ElectionOfFirstReady(Epoch),
    FirstElection(&'a NodeId),
    NextEpoch {
        epoch: Epoch,
        cause: &'a Cause,
        evidence: &'a [Evidence],
    },
    Failover(&'a NodeId, Duration),
    Opening(Epoch, &'a NodeId),
    OpeningElsewhere(Epoch, &'a NodeId),
    AbortOfFreeze(&'a NodeId),
    AbortWithoutFreeze,
    Revocation(&'a NodeId),
    ReplicationFrom(&'a NodeId),
    Rejoin(&'a NodeId),
    Registration(&'a Incarnation, &'a NodeId),
    /// Stops admitting silent routers. The field is the set that remains.
    RouterRemoval(&'a Admission),
    HandoverOnStop(&'a NodeId),
    HandoverDespiteSilentRouter(&'a NodeId),
    HandoverToReachable(&'a NodeId),
    SwitchoverFromLossyHost(&'a NodeId),
    SwitchoverForMaintenance(&'a NodeId),
    ElectionInMaintenance(&'a NodeId),
    RebuildOfSilentNode(&'a NodeId),
    CommittedRebuild(&'a NodeId, &'a Rebuild),
    Rebuild(&'a NodeId, RebuildCause<'a>),
    AckSetChanges,
    Removal(&'a NodeId, RemovalCause<'a>),
    Join(&'a NodeId),
}
