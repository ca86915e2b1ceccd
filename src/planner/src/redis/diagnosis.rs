//! The result of a check: a problem and the response to it. `text` turns it into a `RedisFinding`.

use std::time::Duration;

use quorate_model::redis::{Denial, NodeId, SlotSet, Step};

use super::ineligibility::NoCandidate;
use super::named_node::NamedNode;
use super::problem::Problem;

/// A finding before it is put into words.
#[derive(Debug)]
pub(super) struct Diagnosis {
    pub(super) problem: Problem,
    pub(super) response: Response,
}

impl Diagnosis {
    pub(super) const fn new(problem: Problem, response: Response) -> Self {
        Self { problem, response }
    }
}

/// The response to a problem.
#[derive(Debug)]
pub(super) enum Response {
    /// These steps repair it, in this order.
    Steps(Vec<Step>),
    /// It ends, or can be repaired, after this event.
    Wait(Awaited),
    /// An operator must act.
    Operator(Remedy),
}

/// The event that a repair waits for.
#[derive(Debug)]
pub(super) enum Awaited {
    /// The master reports `cluster_state:ok` again.
    ClusterStateOk,
    ReplyOrConfirmedFailure,
    ElectionOrBusRecovery,
    FailFlagExpiry,
    ReplicaCatchUp,
    /// Every master has a replica in sync, so that two replicas can swap their masters.
    AllShardsReplicated,
    MigrationEnd,
    /// The unreachable target of a migration returns or is replaced.
    TargetOrSuccessor(NamedNode),
    MaintenanceEnd(NamedNode),
    /// A master in maintenance mode has a replica to hand over to.
    EligibleSuccessor,
    /// An impaired master hands over.
    Handover,
    /// This time has passed since the last evacuation of either host.
    MoveInterval(Duration),
}

/// The action that an operator should take.
#[derive(Debug)]
pub(super) enum Remedy {
    StopCopiedServer,
    ListOneCluster,
    RestoreMajority,
    CreateCluster,

    /// Bring back the master of a lost shard with its data, or accept the loss.
    RecoverMaster {
        master: NamedNode,
        state: LostMaster,
        why: NoCandidate,
    },
    SatisfyMinReplicas,
    FreeDiskAndRewriteAof,
    AddCapacityOrUnpause,
    /// Free space before a master hands over at this disk usage.
    FreeDisk {
        handover_percent: u64,
    },
    CheckRouterNetwork,
    CheckDisk,
    AlignMasterCredentials,
    AlignReplicaCredentials,
    AlignUsers,
    CheckCertificatesAndClocks,
    RaiseMaxClients,

    CheckReplication,
    RestartOrAddReplica,
    AddReplicaOnOtherMachine,
    RunUnderAgent,
    DisableFullCoverage,

    /// Keep a non-member server, which may be this unreachable master under a new node ID.
    PreserveNonMember {
        master: NodeId,
        slots: SlotSet,
    },
    EmptyAndAddNonMember {
        address: String,
    },
    RestartOrRemoveNode,
    AssignSlotsOrRemove,

    /// Start a node that may have the keys of unassigned slots.
    StartPossibleKeyHolder(NamedNode),
    /// Assign a slot to one of the two masters that have its keys.
    ChooseKeyHolder {
        slot: u16,
        one: NamedNode,
        other: NamedNode,
    },
    ProvideMaster,
    RestartOrRemoveTarget(NodeId),
}

impl Remedy {
    /// The remedy for a server that rejects this client. `credentials` is the one for a refused login.
    pub(super) fn for_denial(cause: Denial, credentials: Self) -> Self {
        match cause {
            Denial::Access => credentials,
            Denial::Tls => Self::CheckCertificatesAndClocks,
            Denial::ConnectionsFull => Self::RaiseMaxClients,
        }
    }
}

/// The state of a lost shard's master.
#[derive(Debug, Clone, Copy)]
pub(super) enum LostMaster {
    /// It accepts connections but does not reply.
    Frozen,
    /// It has no address, or another node answers there.
    Displaced,
    /// Its process or machine is down.
    Down,
}
