//! What goes out of the machine.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::mariadb::{Admission, AgentReport, DoorState, GtidSet};
use quorate_model::{Epoch, Incarnation, NodeId, OperationId};

use super::Durable;

/// Something to do. Effects of one call are carried out in their order; none is waited for: what comes of it is an
/// [`super::Event`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Write and sync this, then give [`super::Event::Persisted`]. A later one replaces an earlier one.
    Persist(Durable),
    /// Start the server behind the boot gate: read-only, replication stopped, semi-sync master off, events off.
    Start {
        /// Number of this start; the report's `boot_nonce`.
        boot: u64,
        /// What of its binlog is left.
        binlog: Binlog,
    },
    /// SIGKILL the server of this boot. [`super::Event::ServerExited`] follows when it is reaped.
    Kill {
        /// Which start.
        boot: u64,
        /// For people: what follows "since".
        why: &'static str,
    },
    /// Work on the server. At most one step is under way; [`super::Event::StepDone`] follows.
    Step {
        /// Number of the step.
        id: u64,
        /// What to do.
        step: Step,
    },
    /// Give the step up between two statements; its [`super::Event::StepDone`] still follows.
    CancelStep {
        /// Which.
        id: u64,
    },
    /// What the door admits from now on. Connections that it does not admit any more are cut, before anything later.
    Door(Door),
    /// Where the local server's receiving thread is taken; none cuts what stands and refuses at once.
    Relay(Option<Target>),
    /// Send this to every supervisor.
    Report(Box<AgentReport>),
    /// Ask every connected member of the ack set for a failsafe lease, or give it back.
    AskFailsafe {
        /// Our epoch.
        epoch: Epoch,
        /// Number of the question.
        seq: u64,
        /// Give back instead of ask.
        release: bool,
    },
    /// Answer a primary's [`super::Event::FailsafeAsked`].
    AnswerFailsafe {
        /// Who asked.
        to: NodeId,
        /// Its epoch.
        epoch: Epoch,
        /// Its question.
        seq: u64,
        /// For how long; zero refuses.
        ttl: Duration,
    },
    /// Replace the data directory by a copy; the server is dead. None calls that off. [`super::Event::RebuildGoes`] follow, and
    /// [`super::Event::RebuildEnded`] when nobody is at the data directory any more.
    Rebuild(Option<Job>),
    /// Write a probe; [`super::Event::ProbeDone`] follows, or [`super::Event::DiskProbed`].
    Probe(Probe),
    /// End the process; the server is dead.
    Exit,
}

/// How much of its binlog a dead server starts with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Binlog {
    /// The server truncates whatever its engine had not committed: `init-rpl-role=SLAVE`.
    Truncated,
    /// All of it: others hold it too.
    Kept,
    /// What comes after this is cut off first: nobody else has it.
    KeptUpTo(GtidSet),
}

/// What the door admits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Door {
    /// Who is admitted.
    pub state: DoorState,
    /// Refuses direct clients: only the route table tells whether this node is fit for reads.
    pub routers_only: bool,
    /// Replicas whose acknowledgements pass.
    pub ackable: BTreeSet<NodeId>,
    /// Routers that are admitted as clients.
    pub admitted: Admission,
}

impl Door {
    /// Nobody.
    #[must_use]
    pub const fn closed() -> Self {
        Self {
            state: DoorState::Closed,
            routers_only: false,
            ackable: BTreeSet::new(),
            admitted: Admission::Named(BTreeSet::new()),
        }
    }
}

/// The primary that a replica is fed from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// Under which epoch.
    pub epoch: Epoch,
    /// The primary.
    pub node: NodeId,
    /// `host:port` of its door.
    pub door: String,
}

/// Work on the running server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Apply what an earlier run of the server received and did not apply, before replication may start.
    Salvage,
    /// Stop the receiving thread and see it in state No, the applier going on. The relay was cut before.
    /// The facts of [`super::StepResult::Done`] are read after that: final positions.
    StopReceiving,
    /// Wait until this was applied.
    Drain {
        /// What was received.
        received: GtidSet,
    },
    /// Replicate from the relay. Everything received was applied. Turns a former primary into a replica.
    Attach {
        /// Under which epoch, for the log.
        epoch: Epoch,
        /// End of what the primary once logged for itself.
        source_local: GtidSet,
        /// What was received up to here may be given up unapplied: the source holds it.
        expendable: GtidSet,
    },
    /// Stop replication for good and switch semi-sync on, still read-only.
    Arm,
    /// Let commits wait for an acknowledgement, or for nobody: those that wait now are then confirmed.
    Protect {
        /// They wait.
        on: bool,
    },
    /// Write the epoch row as a transaction, and wait for its acknowledgement for as long as it takes.
    WriteEpoch {
        /// The epoch.
        epoch: Epoch,
        /// The operation that caused it.
        operation: OperationId,
    },
    /// Allow writes, and events.
    Unlock,
    /// Freeze commits, or fail within `limit`.
    Freeze {
        /// Longest wait.
        limit: Duration,
    },
    /// End a freeze.
    Thaw,
}

/// The write probes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Probe {
    /// A small synced write of the agent's own beside the data: the disk. No lock in the server holds it up.
    Disk,
    /// A replicated heartbeat row: the whole commit path. Only while this server is an armed primary.
    Commit {
        /// Its epoch.
        epoch: Epoch,
    },
    /// A replicated row on a session of its own, while commits hang though replicas may be there: an acknowledgement that was lost
    /// with its connection is never given again, and only that of a later row covers it.
    Nudge {
        /// The primary's epoch.
        epoch: Epoch,
        /// Which of several that may hang at once; each has its own row.
        number: u8,
    },
}

/// A copy to make.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Job {
    /// For which rebuild.
    pub operation: OperationId,
    /// Whose data.
    pub source: NodeId,
    /// `host:port` of its door.
    pub source_door: String,
}

impl Job {
    /// The data directory that comes of it. Named after the operation, so that an order that comes once more after the
    /// end, even after a restart of the agent, is known to be carried out.
    #[must_use]
    pub fn incarnation(&self, node: &NodeId) -> Incarnation {
        quorate_model::mariadb::made_by(&self.operation, node)
    }
}
