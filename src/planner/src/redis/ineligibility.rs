//! The reasons that a dead master cannot be replaced. `candidate` decides which one applies.

use quorate_model::redis::NodeId;

/// Why no replica of a master can be promoted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoCandidate {
    /// None of its replicas answered the poll.
    NoReachableReplica,
    /// Each reachable replica is ineligible.
    AllIneligible(Vec<(NodeId, Ineligibility)>),
    /// The eligible replicas have different replication IDs.
    IncomparableOffsets,
    /// A replica in maintenance mode has more data than the best candidate.
    BehindReplicaInMaintenance {
        /// The best candidate.
        best: NodeId,
        /// The replica in maintenance mode.
        ahead: NodeId,
    },
    /// The best candidate lacks writes that an unresponsive replica may have.
    MayBeBehindUnresponsiveReplica {
        /// The best candidate.
        best: NodeId,
        /// The bytes that it lacks.
        bytes: u64,
        /// The unresponsive replica.
        unresponsive: NodeId,
    },
}

/// Why one replica cannot be promoted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ineligibility {
    /// It is in maintenance mode.
    InMaintenance,
    /// It is in a full synchronization.
    Syncing,
    /// It has neither keys nor a replication offset.
    EmptyAtOffsetZero,
    /// It still has the data of the shard that it belonged to before.
    ForeignData,
    /// Its node table lists no slots for its master.
    UnawareOfSlots,
    /// It is barred from elections, and this observer has not measured its lag.
    Barred,
    /// It has not reached an offset that a slot migration or an agent saw on its master.
    BelowRequiredOffset,
    /// It is known to lag, and has forgotten its offset.
    ForgotOffset,
    /// Its offset shows that it lags too much.
    Lagging {
        /// A lower bound on the lag.
        ms: u64,
    },
    /// The record lists it as lagging, and this observer has not measured its lag.
    RecordedAsLagging,
    /// It lacks writes of a master that was the target of a slot migration.
    MayLackMigratedKeys {
        /// The bytes that it lacks.
        bytes: u64,
    },
    /// It is empty, and replicates from another server at its master's address.
    WipedByAnotherServer,
    /// It has not synchronized since its start.
    NotSyncedSinceStart {
        /// The number of its keys.
        keys: u64,
    },
    /// Its replication link broke too long before the master failed.
    LinkDown {
        /// The time from the break to the master's last pong.
        ms: u64,
    },
}
