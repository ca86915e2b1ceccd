//! The state machine's inputs.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::mariadb::{
    ExitReason, Gtid, GtidSet, LeaseGrant, Order, RebuildProgress, ServerFacts, ServerVersion, StuckReason,
};
use quorate_model::{DiskSpace, Epoch, Finding, Moment, NodeId};

use super::{DurableState, Identity, Probe};

/// An input to the state machine. Any event may be late, duplicated or lost, so each applies only to its own epoch,
/// boot or step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A supervisor's order.
    Order(Order),
    /// A supervisor's lease.
    Lease(LeaseGrant),
    /// [`super::Effect::Persist`] is on disk, synced.
    Persisted(DurableState),
    /// The server of this boot answered for the first time.
    ServerUp {
        /// The boot number, as in [`super::Effect::Start`].
        boot: u64,
        /// The first observation.
        observation: ServerFacts,
    },
    /// The server of this boot exited, for any reason. Sent immediately, before its files are examined.
    ServerExited {
        /// The boot number.
        boot: u64,
        /// For example `killed by signal 9`.
        exit: ExitReason,
    },
    /// After [`Event::ServerExited`]: the end of the dead server's binlog, or that it could not be read.
    /// The next start waits for it, since a start may truncate the binlog.
    FinalBinlog {
        /// The boot number.
        boot: u64,
        /// The binlog's final position, if it was readable.
        position: Option<GtidSet>,
    },
    /// The server was observed.
    Observed {
        /// The boot number.
        boot: u64,
        /// The state read from the server.
        observation: ServerFacts,
    },
    /// A step ended.
    StepDone {
        /// The number of the step.
        id: u64,
        /// Its result.
        result: StepResult,
    },
    /// The size and free space of the disk that holds the data and binlogs.
    DiskSpace(DiskSpace),
    /// The result of [`Probe::Disk`], a small synced write beside the data directory.
    DiskProbed(DiskStatus),
    /// The disk has free space again, but a server thread is still sleeping in its disk-full wait.
    StillWaitingForSpace {
        /// The boot number.
        boot: u64,
    },
    /// The number of replicas connected through the proxy. Sent before each [`Event::Observed`].
    ReplicaCount(u64),
    /// The reason why commits are blocked although the disk works and replicas are connected, if they are.
    CommitsBlocked(Option<Finding>),
    /// The reason why this replica lags, if it does.
    Lagging(Option<Finding>),
    /// Reports MEMORY tables that have lacked rows since the server started, if any do.
    MemoryRowsMissing(Option<Finding>),
    /// A commit probe or nudge from [`super::Effect::Probe`] finished.
    ProbeDone {
        /// The probe.
        probe: Probe,
        /// Whether it wrote.
        ok: bool,
    },
    /// When the replication stream last delivered data, or `None` if it is not connected. Sent when a stream starts or
    /// ends, and before every other event.
    Stream(Option<Moment>),
    /// A primary requests a failsafe lease from this node, or releases it.
    FailsafeRequested {
        /// The primary.
        from: NodeId,
        /// Its epoch.
        epoch: Epoch,
        /// The request's sequence number.
        seq: u64,
        /// Whether it releases the lease instead of requesting it.
        release: bool,
    },
    /// A replica answered [`super::Effect::RequestFailsafe`].
    FailsafeGranted {
        /// The replica.
        by: NodeId,
        /// The epoch of the request.
        epoch: Epoch,
        /// The request's sequence number.
        seq: u64,
        /// The lease's duration, counted from the request; zero is a refusal.
        ttl: Duration,
    },
    /// The current findings of the periodic health check, which replace the previous ones.
    Findings(Vec<Finding>),
    /// The settings that must be the same on every node, by name.
    SharedSettings(BTreeMap<String, String>),
    /// The version of the server program, which may have been replaced since the last start.
    Version(ServerVersion),
    /// Sizes on the disk, in bytes.
    Sizes {
        /// The data directory.
        data: u64,
        /// The quarantined directories that have no unique transactions and may be deleted.
        reclaimable: u64,
    },
    /// The rebuild's progress.
    RebuildProgressed(RebuildProgress),
    /// The rebuild has stopped using the data directory.
    RebuildEnded {
        /// The identity of the new data directory, or `None` if the old one is still in place.
        installed: Option<Identity>,
    },
    /// A planned stop was requested (SIGTERM). A second request skips the wait for a handover.
    Terminate,
    /// Time passed. Needed at [`super::Machine::next_wake_time`]; harmless at any other time.
    Tick,
}

/// The result of the disk probe. The messages are for operators and name the directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DiskStatus {
    /// The write succeeded and there is free space.
    Writable,
    /// The disk is full.
    Full(String),
    /// The write failed, for example because the file system was remounted read-only.
    Failing(String),
    /// The agent has run out of file descriptors, so the disk was not probed.
    NoDescriptors,
}

/// How a step ended.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "one at a time, and mostly the large one")]
pub enum StepResult {
    /// The step succeeded. The observation was read after it.
    Done(ServerFacts),
    /// The epoch row was written and acknowledged.
    Written(Gtid),
    /// Commits are frozen, at this position.
    Frozen(GtidSet),
    /// The step failed, or its outcome is unknown.
    Failed(StuckReason),
}
