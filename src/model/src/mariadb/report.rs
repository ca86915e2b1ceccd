//! What an agent says about its node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::legacy::{deserialize_exit, deserialize_stuck, serialize_exit, serialize_stuck};
use crate::mariadb::{Admission, ExitReason, Gtid, GtidSet, RebuildProgress, ServerVersion, StuckReason};
use crate::{DiskSpace, Epoch, Finding, Incarnation, NodeId};

/// One agent's view of its node, sent at an interval and at once when something changed.
///
/// It is level-triggered: it says what *is*, so a lost report costs time only. Facts are never older than the
/// progress that they stand beside: positions in a report with [`Progress::Revoked`] were read after the cut.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentReport {
    /// Whose node.
    pub node: NodeId,
    /// Which data directory.
    pub incarnation: Incarnation,
    /// The `server_id` in use.
    pub server_id: u32,
    /// Changes at every start of the server.
    pub boot_nonce: u64,
    /// Number of this report, echoed in [`crate::mariadb::LeaseGrant`].
    pub seq: u64,
    /// Highest epoch promised, on disk.
    pub promised: Epoch,
    /// Highest epoch under which this node is known harmless: no client door and no primary role of a lower epoch.
    pub fenced: Epoch,
    /// What the door admits.
    pub door: DoorState,
    /// Replicas whose acknowledgements the door passes on; empty unless primary. A node that was taken out is missing here
    /// only beside facts that were read after it was cut: `binlog_pos` then bounds everything it acknowledged.
    pub ackable: BTreeSet<NodeId>,
    /// Routers that the door admits; empty unless serving.
    pub admitted: Admission,
    /// The server process.
    pub server: ServerState,
    /// [`crate::mariadb::Order::index`] of the last accepted order of the promised epoch; 0 if there is none. A node is out of the ack set for
    /// good only when the order that shuts it out was taken: one that let it in may still be on its way.
    #[serde(default)]
    pub order_index: u64,
    /// How far the last order is.
    pub progress: Progress,
    /// Whether everything received since it joined the ack set is still there (no restart, or salvaged).
    pub vouch: bool,
    /// Initialised and never written or replicated to.
    pub pristine: bool,
    /// Time since the last byte from the primary, or since the received position moved; none if no stream is open.
    pub source_silence: Option<Duration>,
    /// The write probes.
    pub probes: ProbeFacts,
    /// On whose authority clients are served.
    pub lease: LeaseKind,
    /// After a death of the server while primary: the end of its binlog, read from the file before any restart.
    pub final_binlog: Option<GtidSet>,
    /// A planned stop was asked for (SIGTERM): hand the role over first.
    pub wants_handover: bool,
    /// What `doctor` found.
    pub findings: Vec<Finding>,
    /// The version of the server program; none from agents that do not tell it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<ServerVersion>,
    /// Settings that must be the same on every node ([`crate::mariadb::ALIKE`]), by name; none until they were read.
    #[serde(default)]
    pub alike: BTreeMap<String, String>,
    /// Size of the data directory; 0 until it was measured. What a rebuild from here would copy.
    #[serde(default)]
    pub data_bytes: u64,
    /// Size of the replaced data directories that its agent deletes when a rebuild needs their room.
    #[serde(default)]
    pub reclaimable_bytes: u64,
    /// Nodes to whose door this one has not been able to connect for some seconds, with the address and the error.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unreachable: BTreeMap<NodeId, String>,
    /// The rebuild that is under way here, or waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebuild: Option<RebuildProgress>,
}

impl AgentReport {
    /// What a server said longer ago tells nothing any more.
    pub const STUCK_AFTER: Duration = Duration::from_secs(2);

    /// Whether the server runs, and has not answered or has not been able to write for two seconds.
    #[must_use]
    pub fn is_stuck(&self) -> bool {
        matches!(self.server, ServerState::Running { age, .. } if self.probes.disk_stalled.max(age) > Self::STUCK_AFTER)
    }

    /// Its finding with that code.
    #[must_use]
    pub fn finding(&self, code: &str) -> Option<&Finding> {
        self.findings.iter().find(|finding| finding.code == code)
    }
}

/// What the door admits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "state")]
pub enum DoorState {
    /// Nothing.
    Closed,
    /// Replicas, under this epoch.
    Replicas {
        /// The epoch.
        epoch: Epoch,
    },
    /// Replicas and clients, under this epoch.
    Open {
        /// The epoch.
        epoch: Epoch,
    },
    /// Read-only clients of a replica.
    ReadOnly {
        /// The epoch.
        epoch: Epoch,
    },
}

/// The server process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "state")]
#[expect(
    clippy::large_enum_variant,
    reason = "there is one for each node, and it mostly runs"
)]
pub enum ServerState {
    /// Not running; why it ended, if it ran.
    Down {
        /// For example `killed by signal 9`.
        #[serde(flatten, serialize_with = "serialize_exit", deserialize_with = "deserialize_exit")]
        exit: Option<ExitReason>,
    },
    /// Started, not answering yet (crash recovery, salvage).
    Starting,
    /// Running; its last answer.
    Running {
        /// The last answer.
        facts: ServerFacts,
        /// How old that answer is. Grows when the server hangs.
        age: Duration,
    },
}

/// What a server answered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerFacts {
    /// `gtid_binlog_pos`.
    pub binlog_pos: GtidSet,
    /// `gtid_binlog_state`.
    pub binlog_state: GtidSet,
    /// Applied: `gtid_slave_pos`, or the binlog position where that is further.
    pub applied: GtidSet,
    /// Received: `Gtid_IO_Pos` where a replication stream ran since the start, else `applied`.
    pub received: GtidSet,
    /// `read_only`.
    pub read_only: bool,
    /// `rpl_semi_sync_master_enabled` and its status ON.
    pub semi_sync_armed: bool,
    /// `Rpl_semi_sync_master_no_tx`: commits acknowledged by no replica. Any rise is an incident.
    pub unprotected_commits: u64,
    /// `Rpl_semi_sync_master_wait_sessions`.
    pub waiting_commits: u64,
    /// Commits that a replica has acknowledged since the server started.
    #[serde(default)]
    pub acknowledged_commits: u64,
    /// `Rpl_semi_sync_master_clients`: connections whose acknowledgements the server counts.
    #[serde(default)]
    pub acknowledgers: u64,
    /// The receiving thread.
    pub io: IoThread,
    /// Whether the applier runs.
    pub applier: bool,
    /// It receives and confirms nothing: `rpl_semi_sync_slave_enabled` was off when its receiving thread started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub confirms_nothing: bool,
    /// Last replication error, if any.
    pub replication_error: Option<String>,
    /// Age of the newest heartbeat row applied; milliseconds.
    pub lag_ms: Option<u64>,
    /// End of what it logged for itself ([`crate::mariadb::LOCAL_DOMAIN`]). The positions above leave that out.
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    pub local: GtidSet,
    /// What this server alone did, beginning with the verb, so that its data differ though its positions do not: only a rebuild
    /// makes that right.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub strayed: Option<String>,
    /// Why its applier will not go on whatever is tried: the statement and the error. Only a rebuild helps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unappliable: Option<String>,
}

/// State of the receiving thread. Only `No` is stopped: `Connecting` may still attach.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum IoThread {
    /// Stopped.
    #[default]
    No,
    /// Retrying.
    Connecting,
    /// Streaming.
    Yes,
}

/// How far the last order is. Each names the epoch it holds for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "step")]
pub enum Progress {
    /// No order yet.
    Idle,
    /// Working on an order.
    Busy {
        /// The epoch.
        epoch: Epoch,
        /// What is going on, for people.
        doing: String,
    },
    /// Cannot carry out the order; it keeps trying.
    Stuck {
        /// The epoch.
        epoch: Epoch,
        /// Why.
        #[serde(flatten, serialize_with = "serialize_stuck", deserialize_with = "deserialize_stuck")]
        why: StuckReason,
    },
    /// Receives nothing under any lower epoch; positions are final.
    Revoked {
        /// The epoch.
        epoch: Epoch,
    },
    /// Commits are frozen at this position; no client is served.
    Frozen {
        /// The epoch to come.
        epoch: Epoch,
        /// Everything that was ever acknowledged is at or before it.
        position: GtidSet,
    },
    /// Replicates from the primary of the epoch.
    Following {
        /// The epoch.
        epoch: Epoch,
        /// The primary.
        source: NodeId,
    },
    /// Drained, armed, and the epoch row was acknowledged by another node.
    Ready {
        /// The epoch.
        epoch: Epoch,
        /// GTID of the epoch row.
        barrier: Gtid,
    },
    /// Open for writes.
    Serving {
        /// The epoch.
        epoch: Epoch,
    },
}

/// The write probes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeFacts {
    /// How long the disk has been full, or has refused or not finished a small write of the agent's own; zero when it works.
    pub disk_stalled: Duration,
    /// How long the replicated heartbeat write has been hanging; zero when it works or is not due.
    pub commit_stuck: Duration,
    /// The room on the disk that holds data and binlogs; none until it was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub space: Option<DiskSpace>,
}

/// On whose authority clients are served.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaseKind {
    /// Nobody's: the door is closed to clients.
    #[default]
    None,
    /// The supervisors'.
    Supervisors,
    /// One ack-set member's, while the supervisors are silent.
    Failsafe,
}
