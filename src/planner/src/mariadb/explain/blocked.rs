//! Why writes are blocked.

use std::time::Duration;

use quorate_model::{Epoch, Finding, NodeId, SupervisorId};

use super::forecast::LogBehind;
use super::node::{NodeNote, Stall};
use super::remedy::Remedy;

/// Why no write is acknowledged, or why that is not known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Blocker<'a> {
    /// The duration is a lower bound, because this supervisor may have started later.
    NoOpenPrimary(Duration, Epoch),
    PrimarySilent(&'a NodeId, Duration),
    PrimarySilentAndUnreachable(&'a NodeId, Duration),
    PrimarySilentAndIdle {
        primary: &'a NodeId,
        silence: Duration,
        idle: Duration,
    },
    PrimaryNotServing(&'a NodeId, NodeNote<'a>),
    PrimaryStuck(&'a NodeId, Stall<'a>),
    PrimaryWaitsAfterFullDisk(&'a NodeId, &'a Finding),
    // Only this replica receives the binlog, and its acknowledgements are not accepted because it was about to leave
    // the ack set.
    OnlyReceiverDisconnected(&'a NodeId),
    CommitsStuck(Duration, &'a NodeId),
    AllReplicasMissing {
        duration: Duration,
        primary: &'a NodeId,
        replicas: Vec<MissingReplica<'a>>,
    },
    NoAgentReports(&'a NodeId, Duration),
    PrimaryAndMemberSilent {
        primary: &'a NodeId,
        silence: Duration,
        member: &'a NodeId,
    },
    LogBehind(LogBehind<'a>),
    /// This supervisor's Raft log is empty.
    LogEmpty(&'a SupervisorId),
    NoQuorum(&'a SupervisorId, Vec<&'a NodeId>),
}

/// A replica that does not acknowledge, with its condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MissingReplica<'a> {
    pub(crate) node: &'a NodeId,
    pub(crate) note: NodeNote<'a>,
}

impl Blocker<'_> {
    /// Whether too few agents report to be sure, so that writes may still succeed.
    pub(crate) const fn is_uncertain(&self) -> bool {
        matches!(
            self,
            Self::NoAgentReports(..)
                | Self::PrimaryAndMemberSilent { .. }
                | Self::LogBehind(_)
                | Self::LogEmpty(_)
                | Self::NoQuorum(..)
        )
    }
}

/// Why writes are blocked, and the operator's next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Blocked<'a> {
    pub(crate) blocker: Blocker<'a>,
    /// None if the supervisors recover automatically.
    pub(crate) remedy: Option<Remedy<'a>>,
}

impl<'a> Blocked<'a> {
    /// A block that has a remedy.
    pub(crate) const fn new(blocker: Blocker<'a>, remedy: Remedy<'a>) -> Self {
        Self {
            blocker,
            remedy: Some(remedy),
        }
    }
}
