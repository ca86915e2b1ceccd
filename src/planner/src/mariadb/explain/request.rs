//! The answers to an operator's request.

use std::time::Duration;

use quorate_model::{Epoch, Finding, NodeId};

use super::blocked::Blocker;
use super::forecast::NoSuccessor;
use super::node::{Obstacle, Stall, VersionConflict};
use super::rebuild::{IneligibleSource, RebuildWait};

/// Why a request cannot be executed now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Refusal<'a> {
    NoCluster,
    EpochNotOpen(Epoch),
    TargetNotDeclared(&'a NodeId),
    TargetIsPrimary(&'a NodeId),
    TargetInMaintenance(&'a NodeId),
    TargetHasPriorityZero(&'a NodeId),
    TargetIneligible(IneligibleTarget<'a>),
    // The finding names a lock that blocks the target's applier.
    TargetLocked(IneligibleTarget<'a>, &'a Finding),
    NoTarget(Vec<IneligibleTarget<'a>>),
    PrimaryNotServing(&'a NodeId),
    PrimarySilent(&'a NodeId, Duration),
    NodeNotDeclared(&'a NodeId),
    // The format version of the supervisors' Raft log does not support the request.
    LogFormatTooOld(u32),
    AlreadyInMaintenance(&'a NodeId),
    NotInMaintenance(&'a NodeId),
    FailoverMayNeedNode(&'a NodeId),
    WouldStopWrites {
        node: &'a NodeId,
        left: usize,
        needed: usize,
    },
    Paused,
    TargetStopping(&'a NodeId),
    NoLossToAccept,
    PrimaryHasAllWrites(&'a NodeId),
    NodeNotLost(&'a NodeId),
    OldDirectoryIntact(&'a NodeId),
    NoReachableCandidate,
    NoPrimaryYet,
    CannotOpenAlone(NoStandaloneSource<'a>),
    NoWorkingPrimary(NoStandaloneSource<'a>),
    RebuildOfPrimary(&'a NodeId),
    // Without the node to rebuild, no replica could acknowledge commits.
    LastAcknowledger(RebuildWait<'a>),
    // The node to rebuild has sent no recent report for its current data directory.
    NodeAbsent(&'a NodeId, Duration),
    NoSource(Vec<IneligibleSource<'a>>),
    NoSpace {
        node: &'a NodeId,
        needed_mib: u64,
        free_mib: u64,
    },
}

/// Why a replica could not take over within a freeze.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum IneligibleTarget<'a> {
    InMaintenance(&'a NodeId),
    Silent(&'a NodeId, Duration),
    ServerDown(&'a NodeId),
    Stuck(&'a NodeId, Stall<'a>),
    Unreachable(&'a NodeId, &'a str),
    ApplierStopped(&'a NodeId),
    NotReplicating {
        node: &'a NodeId,
        primary: &'a NodeId,
    },
    Diverged {
        node: &'a NodeId,
        primary: &'a NodeId,
    },
    TooNew(Vec<VersionConflict<'a>>),
    ApplierLocked(&'a NodeId, &'a Finding),
    NoAcknowledger {
        node: &'a NodeId,
        primary: &'a NodeId,
        stall: Stall<'a>,
    },
    TooFarBehind {
        node: &'a NodeId,
        missing: u64,
        primary: &'a NodeId,
    },
    NotReady(&'a NodeId, Obstacle<'a>),
}

/// Why no node can become primary alone and serve as the source of a rebuild.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NoStandaloneSource<'a> {
    PrimaryChanging,
    NeedsUnprotected(Blocker<'a>),
    NoCandidate(NoSuccessor<'a>),
    WouldBePrimary(&'a NodeId),
    OnlySource(&'a NodeId),
}

/// One effect of entering or leaving maintenance.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MaintenanceEffect<'a> {
    ReturnsToService(&'a NodeId),
    Switchover { node: &'a NodeId, target: &'a NodeId },
    NoReads(&'a NodeId),
    NoRebuildOrPromotion(&'a NodeId),
    WritesUnprotected(&'a NodeId),
    NoSpareReplica(&'a NodeId),
}
