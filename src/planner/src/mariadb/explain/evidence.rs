//! The observations and causes that are recorded in the Raft log.

use std::time::Duration;

use quorate_model::mariadb::{Gtid, GtidSet};
use quorate_model::{Epoch, Incarnation, NodeId};

use super::node::Obstacle;
use crate::mariadb::proof_kind::ProofKind;

/// An observation that supports a suspected failure of the primary or the elected candidate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fact<'a> {
    ServerNotRunning,
    ServerExited(&'a str),
    ServerRestarted,
    DirectoryReplacedBy(&'a Incarnation),
    AgentRestarted,
    RestartedAndRevoked(Epoch),
    Replicates(&'a NodeId),
    RestartedReadOnly,
    LinkReset(&'a NodeId, Duration),
    StreamEnded(&'a NodeId),
    LinkDown(&'a NodeId),
    NoStream(&'a NodeId),
    NothingReceived(&'a NodeId, Duration),
    CommitsStuckAtLastReport(Duration),
    UnreachableForRouters,
    SilentBeyondThreshold {
        node: &'a NodeId,
        silence: Duration,
        threshold: Duration,
    },
    NeverReported(&'a NodeId),
    AcknowledgementLost,
    CommitsStuck(Duration),
    Silent(Duration),
    NoStreamFor(&'a NodeId, Duration),
    DirectoryReplaced,
    NoStreamFromCandidate {
        candidate: &'a NodeId,
        address: &'a str,
        duration: Duration,
    },
    SlowToApply(Duration, Obstacle<'a>),
    ReadyAlternative(&'a GtidSet),
    PromotionFailing(Duration, &'a str),
}

/// An observation that supports the beginning, election or opening of an epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EpochFact<'a> {
    Received(&'a GtidSet),
    DeclaredLost {
        by: &'a str,
        why: &'a str,
    },
    RevokedAndDiverged(Epoch, &'a GtidSet),
    Revoked(Epoch, &'a GtidSet),
    OldPrimaryDead(Epoch, &'a GtidSet),
    Frozen(&'a GtidSet),
    Pristine,
    HoldsSeed(Gtid),
    StartedEmpty,
    StartedWithSeed,
    RecoveredInPause(&'a GtidSet),
    ReceivedNoMore(&'a GtidSet),
    EpochRowAcknowledged(Gtid),
    NoOldPrimary,
    SamePrimary,
    /// The policy does not wait for readers of the old primary.
    BoundedReadFence,
    Fenced(Epoch),
    RoutersConfirmed(Epoch),
    LeasesExpired(Duration),
    PrimaryStopping {
        primary: &'a NodeId,
        target: &'a NodeId,
    },
    OlderReplicaCaughtUp {
        target: &'a NodeId,
        primary: &'a NodeId,
    },
    PrimaryUnreachable(&'a NodeId, &'a str),
    PrimaryLosesPackets(&'a NodeId),
    SwitchoverAborted {
        why: AbortCause<'a>,
        epoch: Epoch,
        /// The position with which the old primary stays primary.
        bound: &'a GtidSet,
    },
    PrimaryInMaintenance {
        primary: &'a NodeId,
        target: &'a NodeId,
    },
}

/// The elected node's position, and why its election is safe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Election<'a> {
    pub(crate) required: &'a GtidSet,
    pub(crate) backlog: u64,
    pub(crate) proof: ProofKind,
    pub(crate) ack_set: Vec<&'a NodeId>,
}

/// Why a switchover is aborted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AbortCause<'a> {
    NoSuccessorCaughtUp(Duration),
    FreezeFailed(&'a str),
}

/// Why the planner begins a switchover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SwitchoverCause<'a> {
    PlannedStop(&'a NodeId),
    OlderVersion(&'a NodeId),
    Unreachable(&'a NodeId),
    Maintenance(&'a NodeId),
    PacketLoss(&'a NodeId),
}
