//! The problems that the checks can find, each with its details, its code and its severity.
//!
//! `FindingCode` names are fixed by the public interface. Each means the problem that `classify` maps to it.

use quorate_model::redis::{Denial, NodeId, SlotSet};
use quorate_model::{FindingCode, Severity};

use super::ineligibility::NoCandidate;
use super::named_node::NamedNode;

/// A problem in a Redis Cluster.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Problem {
    Poll(PollProblem),
    Master(NamedNode, MasterProblem),
    Replica(NamedNode, ReplicaProblem),
    Node(NodeProblem),
    Slot(SlotProblem),
    Impaired {
        node: NamedNode,
        host: String,
        impairment: Impairment,
    },
}

/// A fault that routers or an agent report, and that a poll does not show.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Impairment {
    /// `missing` of all `routers` cannot reach a master.
    Unrouted {
        slots: SlotSet,
        missing: usize,
        routers: usize,
    },
    DiskStalled {
        directory: String,
    },
    DiskRefuses {
        directory: String,
    },
    /// A master's host loses packets to several others.
    PacketLoss,
    /// The link between a master's host and that of `replica` is broken.
    BrokenLink {
        replica: NamedNode,
    },
}

/// A poll from which no repair may be derived.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum PollProblem {
    DuplicateNodeId { node: NodeId, address: String },
    SeparateClusters { one: String, other: String },
    TooFewReachable { reachable: usize, known: usize },
}

/// A problem of one master or its shard.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum MasterProblem {
    /// It is dead, and an eligible replica takes over.
    Dead {
        slots: SlotSet,
        loss: Loss,
    },
    /// It is dead, and no replica is eligible.
    Lost {
        slots: SlotSet,
    },
    /// As `Lost`, but the policy `cache` accepts the loss.
    LostUnderCachePolicy {
        slots: SlotSet,
        why: NoCandidate,
        loss: Loss,
    },
    StaleReplicaElectable,
    Busy {
        reply: String,
    },
    UnconfirmedFailure,
    /// It refuses connections or closes them without a reply, but the other nodes still reach it.
    RefusesConnections,
    UnreachableOnBus,
    StillFlaggedAsFailed {
        by: usize,
    },
    ReportsClusterDown,
    RefusesWrites {
        error: String,
    },
    DeniesClient {
        error: String,
        cause: Denial,
    },
    NoReplica {
        slots: SlotSet,
    },
    AllCopiesOnOneMachine {
        slots: SlotSet,
    },
    ServesDuringMaintenance {
        slots: SlotSet,
    },
    NoSlotsOrKeys,
}

/// A problem of one replica.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ReplicaProblem {
    /// It replicates from `source`, which is not its master's address.
    OutdatedSource {
        master: NamedNode,
        source: Option<String>,
    },
    NotReplicating {
        master: NamedNode,
    },
    DeniesClient {
        master: NamedNode,
        error: String,
        cause: Denial,
    },
    BarredButInSync,
    ElectableDuringMaintenance,
}

/// A problem of membership or configuration.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NodeProblem {
    /// `from` cannot reach the running node `to`.
    Disconnected {
        from: NamedNode,
        to: NamedNode,
        more_pairs: usize,
    },
    /// A reachable server is no member of this cluster.
    NonMember {
        address: String,
        keys: u64,
    },
    /// The empty server at `address` can take the place of `gone`.
    Replaceable {
        gone: NodeId,
        address: String,
    },
    StaleId(NodeId),
    /// A dead node that owns no slots and is not the target of a migration.
    DownAndSurplus(NamedNode),
    Down(NamedNode),
    DiskFilling {
        node: NamedNode,
        percent: u64,
    },
    WithoutAgent {
        addresses: Vec<String>,
    },
    RequiresFullCoverage {
        addresses: Vec<String>,
    },
    MissingUsers {
        users: Vec<String>,
        addresses: Vec<String>,
    },
}

/// A problem of slot ownership or migration.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum SlotProblem {
    Unassigned {
        slots: SlotSet,
    },
    /// The other nodes list an owner that does not claim the slots.
    DroppedByOwner {
        owner: NamedNode,
        slots: SlotSet,
    },
    Contested {
        claimant: NamedNode,
        owner: NamedNode,
        slots: SlotSet,
    },
    MigrationRunning,
    /// The source or target was replaced during the migration.
    Torn {
        slot: u16,
        from: NamedNode,
        to: NamedNode,
        more_slots: usize,
    },
    PartiallyMigrated {
        slot: u16,
        owner: NamedNode,
    },
    /// `holder` has keys that the owner reports as missing.
    StrandedKeys {
        slot: u16,
        holder: NamedNode,
        owner: NamedNode,
    },
    /// An unreachable target has the only copy of the migrated keys.
    TargetDown {
        target: NamedNode,
    },
}

/// The data that the replacement of a dead master loses. Redis acknowledges writes before a replica has them, so this
/// is a lower bound.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// The writes that `replica` lacks. `bytes` is its distance from the master's last observed offset, if known.
    UnreplicatedWrites {
        replica: NodeId,
        bytes: Option<u64>,
    },
    AllKeys,
}

impl Problem {
    pub(super) const fn classify(&self) -> (FindingCode, Severity) {
        match self {
            Self::Poll(problem) => problem.classify(),
            Self::Master(_, problem) => problem.classify(),
            Self::Replica(_, problem) => problem.classify(),
            Self::Node(problem) => problem.classify(),
            Self::Slot(problem) => problem.classify(),
            Self::Impaired { impairment, .. } => impairment.classify(),
        }
    }

    pub(super) fn is_critical(&self) -> bool {
        self.classify().1 == Severity::Critical
    }
}

impl Impairment {
    const fn classify(&self) -> (FindingCode, Severity) {
        match self {
            Self::Unrouted { missing, routers, .. } if *missing * 2 > *routers => {
                (FindingCode::MasterUnrouted, Severity::Critical)
            }
            Self::Unrouted { .. } => (FindingCode::MasterUnrouted, Severity::Warning),
            Self::DiskStalled { .. } => (FindingCode::DiskStalled, Severity::Warning),
            Self::DiskRefuses { .. } => (FindingCode::DiskRefuses, Severity::Warning),
            Self::PacketLoss | Self::BrokenLink { .. } => (FindingCode::MasterLink, Severity::Warning),
        }
    }
}

impl PollProblem {
    const fn classify(&self) -> (FindingCode, Severity) {
        match self {
            Self::DuplicateNodeId { .. } => (FindingCode::NodeTwice, Severity::Critical),
            Self::SeparateClusters { .. } => (FindingCode::ClusterTwo, Severity::Critical),
            Self::TooFewReachable { .. } => (FindingCode::ViewPartial, Severity::Critical),
        }
    }
}

impl MasterProblem {
    const fn classify(&self) -> (FindingCode, Severity) {
        match self {
            Self::Dead { .. } => (FindingCode::MasterDead, Severity::Critical),
            Self::Lost { .. } | Self::LostUnderCachePolicy { .. } => (FindingCode::ShardLost, Severity::Critical),
            Self::StaleReplicaElectable => (FindingCode::ReplicaStale, Severity::Critical),
            Self::Busy { .. } | Self::UnconfirmedFailure | Self::RefusesConnections => {
                (FindingCode::MasterQuiet, Severity::Warning)
            }
            Self::UnreachableOnBus => (FindingCode::MasterIsolated, Severity::Critical),
            Self::StillFlaggedAsFailed { .. } => (FindingCode::MasterBack, Severity::Critical),
            Self::ReportsClusterDown => (FindingCode::MasterHesitates, Severity::Critical),
            Self::RefusesWrites { .. } => (FindingCode::MasterRefuses, Severity::Critical),
            Self::DeniesClient { cause, .. } => (denial_code(*cause), Severity::Critical),
            Self::NoReplica { .. } => (FindingCode::MasterAlone, Severity::Warning),
            Self::AllCopiesOnOneMachine { .. } => (FindingCode::ShardOneHost, Severity::Warning),
            Self::ServesDuringMaintenance { .. } => (FindingCode::MaintenancePending, Severity::Warning),
            Self::NoSlotsOrKeys => (FindingCode::MasterEmpty, Severity::Notice),
        }
    }
}

impl ReplicaProblem {
    const fn classify(&self) -> (FindingCode, Severity) {
        match self {
            Self::OutdatedSource { .. } => (FindingCode::ReplicaAstray, Severity::Warning),
            Self::NotReplicating { .. } => (FindingCode::ReplicaCut, Severity::Warning),
            Self::DeniesClient { cause, .. } => (denial_code(*cause), Severity::Critical),
            Self::BarredButInSync => (FindingCode::ReplicaBarred, Severity::Notice),
            Self::ElectableDuringMaintenance => (FindingCode::MaintenancePending, Severity::Warning),
        }
    }
}

impl NodeProblem {
    const fn classify(&self) -> (FindingCode, Severity) {
        match self {
            Self::Disconnected { .. } => (FindingCode::NodeUnknown, Severity::Critical),
            Self::NonMember { .. } => (FindingCode::NodeStray, Severity::Warning),
            Self::Replaceable { .. } => (FindingCode::NodeReplaced, Severity::Warning),
            Self::StaleId(_) | Self::DownAndSurplus(_) => (FindingCode::NodeGhost, Severity::Notice),
            Self::Down(_) => (FindingCode::NodeDown, Severity::Warning),
            Self::DiskFilling { .. } => (FindingCode::DiskFilling, Severity::Warning),
            Self::WithoutAgent { .. } => (FindingCode::NodeUnattended, Severity::Notice),
            Self::RequiresFullCoverage { .. } => (FindingCode::NodeCoverage, Severity::Notice),
            Self::MissingUsers { .. } => (FindingCode::NodeUsers, Severity::Warning),
        }
    }
}

impl SlotProblem {
    const fn classify(&self) -> (FindingCode, Severity) {
        match self {
            Self::Unassigned { .. } => (FindingCode::SlotsUnowned, Severity::Critical),
            Self::DroppedByOwner { .. } => (FindingCode::SlotsGivenUp, Severity::Critical),
            Self::Contested { .. } => (FindingCode::SlotsContested, Severity::Critical),
            Self::MigrationRunning => (FindingCode::SlotMoving, Severity::Notice),
            Self::Torn { .. } => (FindingCode::SlotTorn, Severity::Critical),
            Self::PartiallyMigrated { .. } => (FindingCode::SlotOpen, Severity::Warning),
            Self::StrandedKeys { .. } => (FindingCode::SlotStranded, Severity::Critical),
            Self::TargetDown { .. } => (FindingCode::SlotReceiverDown, Severity::Critical),
        }
    }
}

const fn denial_code(cause: Denial) -> FindingCode {
    match cause {
        Denial::Access | Denial::Tls => FindingCode::NodeDenies,
        Denial::ConnectionsFull => FindingCode::ConnectionsFull,
    }
}
