//! The conditions for which a deferred action waits.

use std::time::Duration;

use quorate_model::mariadb::{Gtid, GtidSet};
use quorate_model::{Epoch, Finding, NodeId, RouterId};

use super::ackset::JoinWait;
use super::election::{FormingWait, MissingProof, NotRecovered, Unelectable};
use super::forecast::NoSuccessor;
use super::node::{Divergence, Obstacle, Stall, VersionConflict};
use super::rebuild::{ProofDependency, RebuildWait};
use super::request::Refusal;

/// The condition that defers an action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Wait<'a> {
    Declaration,
    /// A node has promised an epoch that the Raft log has not reached.
    StaleLog {
        promised: Epoch,
        node: &'a NodeId,
        epoch: Epoch,
    },
    Rebuild(RebuildWait<'a>),
    Forming(Vec<FormingWait<'a>>),
    SafetyProof(Vec<MissingProof<'a>>),
    EligibleCandidate(Vec<Unelectable<'a>>),
    OrResume(Box<Self>),
    Acknowledger,
    ReadyCandidate(Vec<Obstacle<'a>>),
    AllDeclaredNodes,
    Resume,
    ResumeOrRecovery(NotRecovered<'a>),
    Successor(NoSuccessor<'a>),
    FlapBudget {
        recent: u32,
        budget: u32,
    },
    SecondSupervisor,
    RouterPartitionGrace,
    ReplicaReport,
    ConfirmationByHungReplicas,
    ConfirmationByConnectedReplicas,
    ReplicaConnection(&'a str),
    CandidateDisk(Stall<'a>),
    CandidateServer(Stall<'a>),
    ReadyAlternative(Obstacle<'a>),
    PromotionError(&'a str),
    PromotionPrivilege(&'a str, &'a Finding),
    EpochRow(&'a NodeId),
    EpochRowWhileBusy(&'a NodeId, &'a str),
    EpochRowWhileStuck(&'a NodeId, &'a str),
    CurrentEpochRow(Epoch),
    EpochRowReplicated(Gtid),
    ReadFence(&'a NodeId, Vec<&'a RouterId>),
    FreezeAndSuccessor,
    OldPrimaryReplicated,
    FirstReport,
    NodeDeclaration(&'a NodeId),
    Upgrade(VersionConflict<'a>),
    RebuildOfDiverged(Divergence<'a>),
    UniqueIdentity {
        other: &'a NodeId,
        server_id: u32,
    },
    ProofDependency(ProofDependency<'a>),
    RoutersNoLongerAdmitted,
    ServingPrimary,
    SuccessorNotStopping,
    SwitchoverPrecheck(Refusal<'a>),
    SilentRouter(&'a RouterId, Duration),
    ReachableReplica,
    TransientFaultGrace,
    SwitchoverInterval,
    ReplicaWithoutLoss,
    MaintenanceSuccessor(Refusal<'a>),
    PromotionRetryDelay,
    OtherPositions,
    AgentReport,
    PreviousRebuild,
    AnotherHealthyMember,
    Join(JoinWait<'a>),
    PrimaryReport(&'a NodeId),
    PrimaryToServe(&'a NodeId),
    MemberDisconnected {
        primary: &'a NodeId,
        node: &'a NodeId,
    },
    RemainingMemberCatchUp(&'a GtidSet, &'a NodeId),
    WholeBinlog(&'a GtidSet),
    SemiSyncEnabled(&'a NodeId),
}
