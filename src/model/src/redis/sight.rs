//! What was seen at each address.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Exclusion, NodeId, NodeLine, SlotSet};

/// What was seen at each `host:port` that any node, or a person, has named.
pub type Sights = BTreeMap<String, Sight>;

/// What an address answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Sight {
    /// A node, and what it says.
    Answers(Box<View>),
    /// A server that lives but tells nothing now: it loads its data, or a script runs.
    Busy {
        /// Its own words.
        why: String,
    },
    /// A server that will not talk to us.
    Denies {
        /// Its own words.
        why: String,
    },
    /// A connection, or a machine, but no answer: frozen, or far too busy.
    Silent,
    /// Nobody listens there: the process is dead.
    Refuses,
    /// No machine answers at all.
    Unreachable {
        /// Why.
        why: String,
    },
}

impl fmt::Display for Sight {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Answers(view) => write!(f, "answers as {}", view.id),
            Self::Busy { why } | Self::Denies { why } | Self::Unreachable { why } => f.write_str(why),
            Self::Silent => f.write_str("accepts connections but does not respond"),
            Self::Refuses => f.write_str("connection refused"),
        }
    }
}

/// What one node says of itself and of all others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "facts that do not depend on each other")]
pub struct View {
    /// Who speaks.
    pub id: NodeId,
    /// The process that speaks. Two of them under one name are a node and a copy of its folder.
    pub run: String,
    /// All nodes that it knows, itself included.
    pub nodes: BTreeMap<NodeId, NodeLine>,
    /// In a large cluster: it was not asked for its list of nodes. `nodes` has only its own line and its master's, as others agree on them.
    #[serde(default)]
    pub brief: bool,
    /// Whether it serves (`cluster_state`).
    pub ok: bool,
    /// The highest epoch that it has heard of.
    pub current_epoch: u64,
    /// Its replication.
    pub replication: Replication,
    /// How many keys it has.
    pub keys: u64,
    /// Commands processed since its start.
    #[serde(default)]
    pub commands: u64,
    /// `7.0.15`, for example.
    pub version: String,
    /// Whether it is a Valkey, which repairs some things by itself and takes others amiss.
    pub valkey: bool,
    /// Whether somebody moves slots to it or from it now.
    #[serde(default)]
    pub moving: bool,
    /// Why it refuses writes, although it serves.
    #[serde(default)]
    pub refuses: Option<String>,
    /// Whether the last write to its append-only log failed.
    #[serde(default)]
    pub disk_fails: bool,
    /// Whether it is known to run without `quorate redis serve` as its parent.
    #[serde(default)]
    pub unattended: bool,
    /// Whether it is known to have `cluster-require-full-coverage yes`.
    #[serde(default)]
    pub requires_coverage: bool,
    /// How full its disk is, in percent, if its parent says that it is filling.
    #[serde(default)]
    pub disk_percent: Option<u64>,
    /// Slots that it has keys of and does not own: of those without an owner, and of those whose move has broken off.
    #[serde(default)]
    pub orphans: SlotSet,
    /// The names of its ACL users; none if it does not tell them.
    #[serde(default)]
    pub users: Option<BTreeSet<String>>,
    /// When it said all this, in milliseconds since 1970 on its own clock.
    pub at_unix_ms: u64,
}

impl View {
    /// What it says of itself.
    #[must_use]
    pub fn own(&self) -> Option<&NodeLine> {
        self.nodes.get(&self.id)
    }

    /// The master that it follows.
    #[must_use]
    pub fn master(&self) -> Option<&NodeId> {
        self.own()?.master()
    }
}

/// `INFO replication`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replication {
    /// `host:port` that a replica copies from.
    pub source: Option<String>,
    /// Whether its stream stands.
    pub link_up: bool,
    /// For how long it has not, in milliseconds; none while it stands, or if it never did.
    pub down_ms: Option<u64>,
    /// It receives a first copy: what it had is gone, and what it will have is not there.
    pub syncing: bool,
    /// How much of the history it has.
    pub offset: u64,
    /// Which history that counts in.
    pub history: String,
    /// Of a replica whose master does not answer: how long before that was seen last its data ends, in milliseconds, if anybody knows.
    #[serde(default)]
    pub behind_ms: Option<u64>,
    /// The same in bytes of the replication stream.
    #[serde(default)]
    pub behind_bytes: Option<u64>,
    /// Of a master: for how many seconds each replica that is online has acknowledged nothing, by `ip:port`.
    #[serde(default)]
    pub unacknowledged_s: BTreeMap<String, u64>,
    /// Whether Quorate has barred it from Redis's own elections.
    #[serde(default)]
    pub barred: bool,
    /// Why the committed [`Eligibility`](super::Eligibility) forbids its promotion.
    #[serde(default)]
    pub excluded: Option<Exclusion>,
    /// Of a master: whether it has fewer replicas than `min-replicas-to-write`.
    #[serde(default)]
    pub lacks_replicas: bool,
    /// Of one that a mover of slots has barred: the bytes of the stream that it must still get to have all moved keys.
    #[serde(default)]
    pub awaited_bytes: u64,
    /// The history that it had before the last takeover in its shard, and the offset at which that one ends.
    #[serde(default)]
    pub inherited: Option<(String, u64)>,
}

impl Replication {
    /// Whether a replica has a whole copy, and receives.
    #[must_use]
    pub const fn is_in_sync(&self) -> bool {
        self.link_up && !self.syncing
    }
}
