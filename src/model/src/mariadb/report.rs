//! The report that a MariaDB agent sends to the supervisors.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::agent::LinkProbe;
use crate::legacy::{deserialize_exit, deserialize_stuck, serialize_exit, serialize_stuck};
use crate::mariadb::{
    Admission, ExitReason, Gtid, GtidSet, RebuildProgress, ReplicationError, ServerVersion, StuckReason,
};
use crate::{DiskSpace, Epoch, Finding, FindingCode, Incarnation, NodeId, UnixMillis};

/// An agent's view of its node, sent periodically and on every change.
///
/// It is level-triggered, so a lost report only causes delay. Its [`ServerFacts`] are never older than its progress:
/// the positions in a report with [`Progress::Revoked`] were read after replication was disconnected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentReport {
    /// The node.
    pub node: NodeId,
    /// Its data directory.
    pub incarnation: Incarnation,
    /// The `server_id` in use.
    pub server_id: u32,
    /// Changes at every start of the server.
    pub boot_nonce: u64,
    /// Number of this report, echoed in [`crate::mariadb::LeaseGrant`].
    pub seq: u64,
    /// Highest epoch promised, on disk.
    pub promised: Epoch,
    /// The highest epoch for which this node is known to be fenced: it serves no client and has no primary role of a
    /// lower epoch.
    pub fenced: Epoch,
    /// The connections that the proxy admits.
    #[serde(rename = "door")]
    pub proxy_state: ProxyState,
    /// The replicas whose acknowledgements the proxy forwards; empty unless primary. A removed replica disappears from
    /// here only in a report whose facts were read after its disconnection, so `binlog_pos` then covers everything that
    /// it acknowledged.
    #[serde(rename = "ackable")]
    pub accepts_acks_from: BTreeSet<NodeId>,
    /// The routers that the proxy admits; empty unless serving.
    pub admitted: Admission,
    /// The server process.
    pub server: ServerState,
    /// The [`crate::mariadb::Order::index`] of the last accepted order of the promised epoch; 0 if there is none. A
    /// replica has left the ack set only once the order that excludes it is accepted, because an order that includes it
    /// may still be in flight.
    #[serde(default)]
    pub order_index: u64,
    /// The progress of the last order.
    pub progress: Progress,
    /// Whether it still has everything that it received since it joined the ack set: it has not restarted, or its relay
    /// logs were salvaged.
    pub vouch: bool,
    /// Initialised and never written or replicated to.
    pub pristine: bool,
    /// Time since the last byte from the primary, or since the received position moved; none if no stream is open.
    pub source_silence: Option<Duration>,
    /// The results of the agent's test writes to the disk and the server.
    pub probes: ProbeFacts,
    /// The source of the lease under which clients are served.
    pub lease: LeaseKind,
    /// After the server died as primary: the end of its binlog, read from the file before any restart.
    pub final_binlog: Option<GtidSet>,
    /// The agent received SIGTERM, and requests a switchover before it stops.
    pub wants_handover: bool,
    /// The agent's findings, for `doctor`.
    pub findings: Vec<Finding>,
    /// The server's version; none from older agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<ServerVersion>,
    /// Settings that must be the same on every node ([`crate::mariadb::UNIFORM_SETTINGS`]), by name; none until they were read.
    #[serde(default)]
    #[serde(rename = "alike")]
    pub uniform_settings: BTreeMap<String, String>,
    /// The size of the data directory, which a rebuild from this node would copy; 0 until it has been measured.
    #[serde(default)]
    pub data_bytes: u64,
    /// The size of quarantined data directories that the agent deletes when a rebuild needs the space.
    #[serde(default)]
    pub reclaimable_bytes: u64,
    /// The host's wall clock when the report was sent; none from older agents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clock: Option<UnixMillis>,
    /// The nodes whose proxy port this agent has failed to reach for some seconds, with the address and the error.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unreachable: BTreeMap<NodeId, String>,
    /// The recent connection attempts to each other host of the cluster; none from older agents.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<LinkProbe>,
    /// The rebuild that is running or waiting on this node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebuild: Option<RebuildProgress>,
}

impl AgentReport {
    /// A server counts as stuck after this long without a response or a successful disk write.
    pub const STUCK_AFTER: Duration = Duration::from_secs(2);

    /// Whether the server runs, and has not answered or has not been able to write for two seconds.
    #[must_use]
    pub fn is_stuck(&self) -> bool {
        matches!(self.server, ServerState::Running { age, .. } if self.probes.disk_stalled.max(age) > Self::STUCK_AFTER)
    }

    /// Its finding with that code.
    #[must_use]
    pub fn finding(&self, code: FindingCode) -> Option<&Finding> {
        self.findings.iter().find(move |finding| finding.code == code)
    }
}

/// The connections that the agent's proxy admits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "state")]
pub enum ProxyState {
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
    /// Started, but not answering yet (crash recovery, salvage).
    Starting,
    /// Running.
    Running {
        /// The result of the last poll.
        facts: ServerFacts,
        /// The age of that result. It grows while the server hangs.
        age: Duration,
    },
}

/// The state read from a running server.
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
    #[serde(rename = "semi_sync_armed")]
    pub semi_sync_primary_on: bool,
    /// `Rpl_semi_sync_master_no_tx`: commits acknowledged by no replica. A failover could lose them.
    pub unprotected_commits: u64,
    /// `Rpl_semi_sync_master_wait_sessions`.
    pub waiting_commits: u64,
    /// Commits that a replica has acknowledged since the server started.
    #[serde(default)]
    pub acknowledged_commits: u64,
    /// `Rpl_semi_sync_master_clients`: connections whose acknowledgements the server counts.
    #[serde(default)]
    #[serde(rename = "acknowledgers")]
    pub semi_sync_clients: u64,
    /// The state of the I/O thread.
    #[serde(rename = "io")]
    pub io_thread: IoThread,
    /// Whether the applier runs.
    #[serde(rename = "applier")]
    pub applier_running: bool,
    /// It receives but does not acknowledge: `rpl_semi_sync_slave_enabled` was off when its I/O thread started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "confirms_nothing")]
    pub semi_sync_replica_off: bool,
    /// Last replication error, if any.
    pub replication_error: Option<ReplicationError>,
    /// Age of the newest heartbeat row applied; milliseconds.
    pub lag_ms: Option<u64>,
    /// Its position in [`crate::mariadb::LOCAL_DOMAIN`], which the positions above exclude.
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    #[serde(rename = "local")]
    pub local_position: GtidSet,
    /// A change made only on this server, so that its data differs although its positions match. Only a rebuild
    /// corrects it. The text starts with a verb.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "strayed")]
    pub local_change: Option<String>,
    /// The statement and error on which the applier fails permanently. Only a rebuild corrects it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "unappliable")]
    pub apply_failure: Option<ReplicationError>,
}

/// The state of the replication I/O thread. Only `No` is stopped: `Connecting` may still connect.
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

/// The progress of the last order, with the epoch that it applies to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "step")]
pub enum Progress {
    /// No order yet.
    Idle,
    /// Working on an order.
    Busy {
        /// The epoch.
        epoch: Epoch,
        /// The current step, for display.
        #[serde(rename = "doing")]
        activity: String,
    },
    /// Cannot carry out the order; it keeps trying.
    Stuck {
        /// The epoch.
        epoch: Epoch,
        /// The reason.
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
        /// The new epoch.
        epoch: Epoch,
        /// The position, which covers every acknowledged write.
        position: GtidSet,
    },
    /// Replicates from the primary of the epoch.
    Following {
        /// The epoch.
        epoch: Epoch,
        /// The primary.
        source: NodeId,
    },
    /// The relay log is applied, semi-sync is enabled, and another node has acknowledged the epoch row.
    Ready {
        /// The epoch.
        epoch: Epoch,
        /// GTID of the epoch row.
        #[serde(rename = "barrier")]
        epoch_row: Gtid,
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
    /// How long the disk has been full, or the agent's test write has failed or hung; zero when the disk works.
    pub disk_stalled: Duration,
    /// How long the replicated heartbeat write has been hanging; zero when it works or is not due.
    pub commit_stuck: Duration,
    /// The space on the disk that holds data and binlogs; none until measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub space: Option<DiskSpace>,
}

/// The source of a primary's lease.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaseKind {
    /// No lease: the proxy is closed to clients.
    #[default]
    None,
    /// Granted by the supervisors.
    Supervisors,
    /// Granted by one ack set member while the supervisors are unreachable.
    Failsafe,
}
