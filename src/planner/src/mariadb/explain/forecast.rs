//! The expected outcome of a failover.

use std::time::Duration;

use quorate_model::mariadb::{GtidSet, ReplicationError};
use quorate_model::{Epoch, Finding, NodeId, SupervisorId};

use super::election::MissingProof;
use super::node::{Obstacle, Partition, Rewind, Stall};

/// Why the forecast names its successor, or none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ForecastNote<'a> {
    TakesOver {
        node: &'a NodeId,
        received: &'a GtidSet,
        caveats: Vec<Caveat<'a>>,
    },
    NoSuccessor(NoSuccessor<'a>),
    PausedUntilDeadline(&'a str, Box<Self>),
    PausedUntilResume(&'a str, Box<Self>),
    BestCannotApply(Obstacle<'a>),
    FailedWithSameError(&'a NodeId, &'a str),
    TakesOverAfterRetry(&'a NodeId, Isolation<'a>),
    SuccessorIsolated(Isolation<'a>),
}

/// Something that would delay or endanger the successor's promotion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caveat<'a> {
    AcknowledgerHangs(&'a NodeId),
    NotReady(Obstacle<'a>),
    AcknowledgerStopped(&'a NodeId, &'a ReplicationError),
    InternalTableAltered(&'a Finding),
    UnreachableForRouters(&'a str),
    LocalChange(&'a str),
}

/// Why a replica could not acknowledge the successor's writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Isolation<'a> {
    Partitioned(Partition<'a>),
    CannotReplicate(&'a NodeId, &'a str),
}

/// Why no node could become the next primary.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NoSuccessor<'a> {
    OnlyLocallyChanged(&'a NodeId),
    CannotOpen(Obstacle<'a>),
    NoCandidate,
    NoWritableCandidate(&'a NodeId, Stall<'a>),
    NoAcknowledger(&'a NodeId),
    NoPrimary(Epoch),
    AckSetEmpty,
    MemberSilent(&'a NodeId, Duration),
    MemberDirectoryReplaced(&'a NodeId),
    MemberDown(&'a NodeId),
    MemberHangs(&'a NodeId, Stall<'a>),
    MemberCannotVouch(&'a NodeId),
    MemberRewound(Rewind<'a>),
    NoSafetyProof(Epoch, Vec<MissingProof<'a>>),
    ElectedSilent(&'a NodeId, Epoch),
    NoneCanApply,
}

/// An agent's report that proves that this supervisor's log is behind.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LogBehind<'a> {
    pub(crate) supervisor: &'a SupervisorId,
    pub(crate) end: LogEnd,
    pub(crate) node: &'a NodeId,
    pub(crate) promised: Epoch,
}

/// Where a supervisor's log ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogEnd {
    Empty,
    InEpoch(Epoch),
    BeforeOpening(Epoch),
}

/// The expected outcome if the primary's machine were lost now. The fields are those of the model's `Forecast`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Forecast<'a> {
    pub(crate) successor: Option<&'a NodeId>,
    pub(crate) backlog: u64,
    pub(crate) applying: Duration,
    pub(crate) note: ForecastNote<'a>,
    pub(crate) silence_threshold: Option<Duration>,
}
