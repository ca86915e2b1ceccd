//! The state machine's outputs.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::mariadb::{Admission, AgentReport, GtidSet, ProxyState};
use quorate_model::{Epoch, Incarnation, NodeId, OperationId};

use super::DurableState;

/// An action for the agent to execute. The effects of one call are started in order and are not awaited; their results
/// come back as an [`super::Event`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Write and sync this state, then send [`super::Event::Persisted`]. It supersedes an earlier request.
    Persist(DurableState),
    /// Start the server behind the boot gate: read-only, replication stopped, semi-sync master off, events off.
    Start {
        /// Number of this start; the report's `boot_nonce`.
        boot: u64,
        /// How much of the binlog to keep.
        binlog: BinlogRecovery,
    },
    /// SIGKILL the server of this boot. [`super::Event::ServerExited`] follows when it is reaped.
    Kill {
        /// The boot number.
        boot: u64,
        /// The reason, worded to follow "since" in a message.
        why: &'static str,
    },
    /// Run a step on the server. At most one runs at a time; [`super::Event::StepDone`] follows.
    Step {
        /// Number of the step.
        id: u64,
        /// What to do.
        step: Step,
    },
    /// Cancel the step between two statements. Its [`super::Event::StepDone`] still follows.
    CancelStep {
        /// The number of the step.
        id: u64,
    },
    /// Set the proxy's admission policy. Connections that it no longer admits are cancelled before any later effect.
    ProxyPolicy(ProxyPolicy),
    /// Set the relay's target. `None` closes the current stream and refuses new connections.
    Relay(Option<SourceEndpoint>),
    /// Send this to every supervisor.
    Report(Box<AgentReport>),
    /// Request a failsafe lease from every connected ack set member, or release it.
    RequestFailsafe {
        /// Our epoch.
        epoch: Epoch,
        /// The request's sequence number.
        seq: u64,
        /// Release the lease instead of requesting it.
        release: bool,
    },
    /// Reply to a primary's [`super::Event::FailsafeRequested`].
    ReplyFailsafe {
        /// The requesting primary.
        to: NodeId,
        /// Its epoch.
        epoch: Epoch,
        /// The request's sequence number.
        seq: u64,
        /// The lease's duration; zero is a refusal.
        ttl: Duration,
    },
    /// Replace the data directory with a copy; the server is already dead. `None` cancels the rebuild. Progress arrives
    /// as [`super::Event::RebuildProgressed`], and [`super::Event::RebuildEnded`] follows once the data directory is no
    /// longer in use.
    Rebuild(Option<RebuildJob>),
    /// Run a write probe; [`super::Event::ProbeDone`] or [`super::Event::DiskProbed`] follows.
    Probe(Probe),
    /// Exit the agent; the server is already dead.
    Exit,
}

/// How much of its binlog a dead server starts with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BinlogRecovery {
    /// The server truncates whatever its engine had not committed: `init-rpl-role=SLAVE`.
    Truncated,
    /// Keep all of it, because other nodes have it too.
    Kept,
    /// Truncate everything after this position first, because no other node has it.
    KeptUpTo(GtidSet),
}

/// The proxy's admission policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProxyPolicy {
    /// The kinds of connection that are admitted, and their epoch.
    pub state: ProxyState,
    /// Refuses direct clients, because only the route table shows whether this node is fit for reads.
    pub routers_only: bool,
    /// The replicas whose acknowledgements are forwarded.
    pub ack_set: BTreeSet<NodeId>,
    /// Routers that are admitted as clients.
    pub admitted: Admission,
}

impl ProxyPolicy {
    /// A policy that admits no connection.
    #[must_use]
    pub const fn closed() -> Self {
        Self {
            state: ProxyState::Closed,
            routers_only: false,
            ack_set: BTreeSet::new(),
            admitted: Admission::Named(BTreeSet::new()),
        }
    }
}

/// The primary from which a replica replicates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SourceEndpoint {
    /// The primary's epoch.
    pub epoch: Epoch,
    /// The primary.
    pub node: NodeId,
    /// `host:port` of its proxy port.
    pub address: String,
}

/// An operation on the running server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Apply the relay logs that are received but unapplied, such as those of an earlier boot, before replication may
    /// start.
    Salvage,
    /// Stop the I/O thread and wait until its state is `No`; the applier keeps running. The relay is already cut. The
    /// observation in [`super::StepResult::Done`] is read afterwards, so the received position is final.
    StopReceiving,
    /// Wait until the applier reaches a position.
    DrainRelayLog {
        /// The received position.
        received: GtidSet,
    },
    /// Start replicating through the relay, without discarding received transactions other than `discardable` ones.
    Attach {
        /// The epoch, for logging.
        epoch: Epoch,
        /// The end of the primary's transactions in the local GTID domain, which are not replicated.
        source_local: GtidSet,
        /// Received transactions up to this position may be discarded unapplied, because the source has them.
        discardable: GtidSet,
    },
    /// Stop replication permanently and enable semi-sync. The server stays read-only.
    ArmSemiSync,
    /// Enable or disable the wait for acknowledgements. Disabling it completes the commits that are waiting.
    SetProtection {
        /// Whether commits wait.
        on: bool,
    },
    /// Write the epoch row as a transaction, and wait for its acknowledgement for as long as it takes.
    WriteEpoch {
        /// The epoch.
        epoch: Epoch,
        /// The operation that caused it.
        operation: OperationId,
    },
    /// Turn off `read_only` and enable scheduled events.
    AllowWrites,
    /// Freeze commits, or fail within `limit`.
    Freeze {
        /// Longest wait.
        limit: Duration,
    },
    /// End a freeze.
    Unfreeze,
}

/// The write probes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Probe {
    /// A small synced write by the agent beside the data directory. It tests the disk, and no lock in the server can
    /// block it.
    Disk,
    /// A replicated heartbeat row: the whole commit path. Only while this server is an armed primary.
    Commit {
        /// Its epoch.
        epoch: Epoch,
    },
    /// A nudge is a replicated row, written on a separate session while commits are stuck. An acknowledgement that was
    /// lost with its connection is never repeated, so only the acknowledgement of a later row releases the commit.
    Nudge {
        /// The primary's epoch.
        epoch: Epoch,
        /// Identifies one of several concurrent nudges; each writes its own row.
        number: u8,
    },
}

/// A rebuild to perform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RebuildJob {
    /// The rebuild operation.
    pub operation: OperationId,
    /// The node to copy from.
    pub source: NodeId,
    /// `host:port` of its proxy port.
    pub source_address: String,
}

impl RebuildJob {
    /// The incarnation of the resulting data directory. It is derived from the operation, so a repeated order is
    /// recognised as done, even after a restart of the agent.
    #[must_use]
    pub fn incarnation(&self, node: &NodeId) -> Incarnation {
        quorate_model::mariadb::rebuilt_incarnation(&self.operation, node)
    }
}
