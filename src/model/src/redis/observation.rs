//! The results of polling the nodes of a cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Exclusion, NodeId, NodeLine, SlotSet};

/// The observation of each `host:port` that a node or an operator has named.
pub type Observations = BTreeMap<String, Observation>;

/// The result of polling one address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Observation {
    /// A node replied with its view of the cluster.
    #[serde(rename = "answers")]
    Reachable(Box<View>),
    /// The server is running but cannot report its state: it is loading data or running a script.
    Busy {
        /// The reason, usually the server's error message.
        why: String,
    },
    /// The server rejects this client.
    #[serde(rename = "denies")]
    Denied {
        /// The server's error message.
        why: String,
        /// The kind of rejection.
        #[serde(default)]
        cause: Denial,
    },
    /// The host or the connection is up, but no reply arrived: the server is frozen or overloaded.
    #[serde(rename = "silent")]
    Unresponsive,
    /// The connection was refused: the process is dead.
    #[serde(rename = "refuses")]
    ConnectionRefused,
    /// The host does not respond.
    Unreachable {
        /// The connection error.
        why: String,
    },
}

/// Why a running server rejects a client.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Denial {
    /// It refuses the login or a command.
    #[default]
    Access,
    /// The TLS handshake fails.
    Tls,
    /// It has reached `maxclients`.
    ConnectionsFull,
}

impl fmt::Display for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Reachable(view) => write!(f, "answers as {}", view.id),
            Self::Busy { why } | Self::Denied { why, .. } | Self::Unreachable { why } => f.write_str(why),
            Self::Unresponsive => f.write_str("accepts connections but does not respond"),
            Self::ConnectionRefused => f.write_str("connection refused"),
        }
    }
}

/// One node's report on itself and on all other nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "facts that do not depend on each other")]
pub struct View {
    /// The reporting node.
    pub id: NodeId,
    /// The `run_id` of its process. Two run IDs with one node ID indicate a server started from a copy of another's
    /// data directory.
    #[serde(rename = "run")]
    pub run_id: String,
    /// All nodes that it knows, itself included.
    pub nodes: BTreeMap<NodeId, NodeLine>,
    /// Whether `CLUSTER NODES` was skipped, as it is for most nodes of a large cluster. `nodes` then has only this
    /// node's line and its master's, as other nodes agree on them.
    #[serde(default)]
    #[serde(rename = "brief")]
    pub is_partial: bool,
    /// Whether it serves (`cluster_state`).
    #[serde(rename = "ok")]
    pub cluster_ok: bool,
    /// The highest epoch that it knows.
    pub current_epoch: u64,
    /// Its replication state.
    pub replication: Replication,
    /// The number of keys.
    pub keys: u64,
    /// Commands processed since its start.
    #[serde(default)]
    pub commands: u64,
    /// `7.0.15`, for example.
    pub version: String,
    /// Whether it is Valkey, which repairs some conditions itself and reacts differently to some commands.
    pub valkey: bool,
    /// Whether a client is currently migrating slots to or from it.
    #[serde(default)]
    #[serde(rename = "moving")]
    pub migration_active: bool,
    /// Why it refuses writes, although it serves.
    #[serde(default)]
    #[serde(rename = "refuses")]
    pub write_refusal: Option<String>,
    /// Whether the last write to its AOF failed.
    #[serde(default)]
    #[serde(rename = "disk_fails")]
    pub aof_write_failed: bool,
    /// Whether it is known to run without an agent (`quorate redis serve`).
    #[serde(default)]
    #[serde(rename = "unattended")]
    pub without_agent: bool,
    /// Whether it is known to have `cluster-require-full-coverage yes`.
    #[serde(default)]
    pub requires_coverage: bool,
    /// Its disk usage in percent, if its agent reports that the disk is filling.
    #[serde(default)]
    pub disk_percent: Option<u64>,
    /// Slots in which it has keys without owning them. Only unassigned slots and those of interrupted migrations are
    /// checked.
    #[serde(default)]
    #[serde(rename = "orphans")]
    pub stranded_slots: SlotSet,
    /// The names of its ACL users; `None` if it does not list them.
    #[serde(default)]
    pub users: Option<BTreeSet<String>>,
    /// The time of this report, in Unix milliseconds on the node's own clock.
    pub at_unix_ms: u64,
}

impl View {
    /// The node's own line of `CLUSTER NODES`.
    #[must_use]
    pub fn own_line(&self) -> Option<&NodeLine> {
        self.nodes.get(&self.id)
    }

    /// The master that it replicates.
    #[must_use]
    pub fn master(&self) -> Option<&NodeId> {
        self.own_line()?.master()
    }
}

/// `INFO replication`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replication {
    /// The `host:port` that a replica replicates from.
    pub source: Option<String>,
    /// Whether its replication link is up.
    pub link_up: bool,
    /// How long the link has been down, in milliseconds; `None` while it is up, or if it has never been up.
    pub down_ms: Option<u64>,
    /// Whether a full synchronization is in progress, so that it has neither its old data nor the new data.
    pub syncing: bool,
    /// Its replication offset.
    pub offset: u64,
    /// The replication ID that the offset refers to.
    #[serde(rename = "history")]
    pub replication_id: String,
    /// For a replica of an unreachable master: its lag when the master was last observed, in milliseconds, if known.
    #[serde(default)]
    pub behind_ms: Option<u64>,
    /// The same lag in bytes of the replication stream.
    #[serde(default)]
    pub behind_bytes: Option<u64>,
    /// For a master: the seconds since the last acknowledgement of each online replica, by `ip:port`.
    #[serde(default)]
    pub unacknowledged_s: BTreeMap<String, u64>,
    /// Whether Quorate has barred it from Redis's own elections.
    #[serde(default)]
    pub barred: bool,
    /// Why the committed [`Eligibility`](super::Eligibility) forbids its promotion.
    #[serde(default)]
    pub excluded: Option<Exclusion>,
    /// For a master: whether it has fewer replicas than `min-replicas-to-write`.
    #[serde(default)]
    pub lacks_replicas: bool,
    /// For a replica barred by a slot migration: the bytes of the stream that it must still receive to have all
    /// migrated keys.
    #[serde(default)]
    pub awaited_bytes: u64,
    /// Its replication ID before the last takeover in its shard, and the offset at which that history ends.
    #[serde(default)]
    #[serde(rename = "inherited")]
    pub previous_history: Option<(String, u64)>,
}

impl Replication {
    /// Whether a replica has a complete copy and its link is up.
    #[must_use]
    pub const fn is_in_sync(&self) -> bool {
        self.link_up && !self.syncing
    }
}
