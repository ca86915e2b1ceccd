//! Why the ack set changes, or cannot change.

use std::time::Duration;

use quorate_model::NodeId;
use quorate_model::mariadb::GtidSet;

use super::node::{Stall, VersionConflict};

/// Why a member should leave the ack set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RemovalCause<'a> {
    ToBeRebuilt,
    AllDirectoriesReplaced,
    NeverReported(Duration),
    Silent(Duration),
    DirectoryReplaced,
    Undeclared,
    LocalChange(&'a str),
    // Its server is older than the primary's.
    Outdated(VersionConflict<'a>),
    Stuck(Stall<'a>),
    CannotVouch,
    ServerDown,
    ServerDownFor(Duration),
    NothingReceived(Duration),
}

/// The condition that a replica must meet before it joins the ack set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JoinWait<'a> {
    RebuildEnd,
    WritableDisk(Stall<'a>),
    ServerResponse(Stall<'a>),
    // The incarnation of its data directory must be committed to Raft.
    Registration(&'a NodeId),
    Stream(&'a NodeId),
    SteadyStream(&'a NodeId),
    Vouching,
    NoErrantTransactions,
    RebuildOfLocalChange(&'a str),
    Upgrade(VersionConflict<'a>),
    CatchUp(u64),
}

/// The justification of a change to the ack set, or to protection (whether commits wait for an acknowledgement).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AckSetChange<'a> {
    OpensUnprotected(RemovalCause<'a>),
    Joins(JoiningReplica<'a>),
    ContinuesUnprotected(RemovalCause<'a>),
    LeavesReplaced(RemovalCause<'a>),
    Leaves {
        cause: RemovalCause<'a>,
        caught_up_member: &'a NodeId,
        binlog_end: &'a GtidSet,
    },
    ProtectionEnds,
    ProtectionResumes(JoiningReplica<'a>),
    JoinsAsFirstMember(&'a GtidSet),
}

/// A replica that may join the ack set, and how many transactions it lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct JoiningReplica<'a> {
    pub(crate) primary: &'a NodeId,
    pub(crate) missing: u64,
}
