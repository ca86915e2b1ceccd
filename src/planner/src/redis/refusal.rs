//! The reasons that an operator's request cannot be planned.

use quorate_model::Finding;
use quorate_model::redis::{NodeId, Observation, SlotSet};

use super::named_node::NamedNode;

/// Why the planner refuses an operation on a Redis Cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// No node has this address or ID prefix.
    UnknownName(String),
    /// Several node IDs have this prefix.
    AmbiguousPrefix(String),
    /// This finding must be repaired first.
    NeedsRepair(Box<Finding>),
    /// This finding reports a running slot migration.
    MigrationRunning(Box<Finding>),

    /// A new cluster would have too few masters, or more masters than nodes.
    InvalidMasterCount {
        /// The number of nodes.
        nodes: usize,
        /// The requested number of masters.
        masters: usize,
        /// The fewest masters that can elect a replica.
        min: usize,
    },
    /// These two addresses lead to one node.
    SameNode(String, String),
    /// This address is an alias of a server that is listed under another one.
    AliasAddress(String),
    /// This address is missing from the poll.
    NotPolled(String),
    /// A server did not report its view.
    ServerUnavailable {
        /// Its address.
        address: String,
        /// The result of polling it.
        observation: Observation,
    },
    /// A server has keys that joining a cluster would delete.
    ServerHasKeys {
        /// Its address.
        address: String,
        /// The number of its keys.
        keys: u64,
    },
    /// The server at this address is to form a new cluster, but belongs to one.
    InitialNodeInCluster(String),
    /// The server at this address is to join the cluster, but belongs to one.
    JoiningNodeInCluster(String),
    /// No master with slots is reachable for a new server to meet.
    NoClusterToJoin,
    /// The servers at these addresses belong to two clusters, and neither has a majority.
    AmbiguousCluster(String, String),
    /// The server at this address is to be emptied, but is a member.
    EmptyingMember(String),

    /// This node is to get a replica, but is no reachable master with slots.
    CannotReplicateFrom(NodeId),
    /// No master with slots is reachable for a replica to follow.
    NoMasterToReplicate,
    /// The node to remove has slots.
    RemovingSlotOwner {
        /// The node.
        node: NodeId,
        /// Its slots.
        slots: SlotSet,
        /// Whether it answered the poll.
        is_reachable: bool,
    },
    /// The node to remove is a replica of an unreachable master.
    RemovingOnlyCopy {
        /// The node.
        node: NodeId,
        /// Its master.
        master: NodeId,
    },

    /// Too few masters would keep slots.
    TooFewMastersLeft {
        /// The fewest masters that can elect a replica.
        min: usize,
    },
    /// This node has a weight, but is no master.
    WeightOnNonMaster(NodeId),
    /// This node is to give slots, but is no master or is the target.
    InvalidSource(NodeId),
    /// The sources together have too few slots.
    SourcesLackSlots {
        /// The requested number of slots.
        requested: usize,
    },
    /// This target did not answer the poll.
    TargetUnreachable(NamedNode),
    /// The target is no master.
    TargetNotMaster {
        /// The target.
        target: NodeId,
        /// Its master, if it is a replica.
        follows: Option<NamedNode>,
    },
    /// A target refuses writes.
    TargetRefusesWrites {
        /// The target.
        target: NodeId,
        /// Its reply to a test write.
        error: String,
    },
    /// A target's replica could take over without the migrated keys.
    TargetReplicaLagging {
        /// The target.
        target: NodeId,
        /// Its lagging replica.
        replica: NamedNode,
    },
    /// This node cannot write to its disk.
    DiskFailing(NodeId),

    /// This node is to hand over, but is no reachable master with slots.
    NothingToHandOver(NamedNode),
    /// This master has no replica that can take over without loss.
    NoSuccessor(NamedNode),
    /// The requested successor cannot take over without loss.
    IneligibleSuccessor {
        /// The master.
        master: NamedNode,
        /// The requested successor.
        successor: NamedNode,
        /// Why it cannot take over.
        why: SuccessorIneligibility,
    },
}

impl std::error::Error for Refusal {}

/// Why a node cannot be the successor in a switchover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SuccessorIneligibility {
    /// It did not answer the poll.
    Unreachable,
    /// It is no replica of that master.
    NotItsReplica,
    /// It is in maintenance mode.
    InMaintenance,
    /// It is not receiving the master's stream.
    NotInSync,
}
