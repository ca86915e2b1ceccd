//! The replicated state of a MariaDB cluster.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::mariadb::{
    Admission, ClusterSpec, EmptyAckSet, EventKind, Evidence, EvidenceCode, GtidSet, Rebuild, Timeline, Watermark,
};
use crate::{Cause, Epoch, Incarnation, NodeId, OperationId, UnixMillis, legacy};

/// Epochs kept with their evidence; older ones are only in the event log.
pub const HISTORY_MAX: usize = 64;
/// Events kept; older ones are in the supervisors' own logs.
pub const EVENT_LOG_MAX: usize = 1024;

/// The requester recorded for the planner's own changes.
pub const PLANNER: &str = "planner";

/// The replicated state of one MariaDB cluster. Changed only by [`State::apply`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The declaration; none before the first leader.
    pub spec: Option<ClusterSpec>,
    /// Log index of the last applied command.
    pub index: u64,
    /// The committed log [format](crate::FORMAT), which every supervisor supports; 0 until one is committed.
    #[serde(default)]
    pub format: u32,
    /// The current epoch.
    pub epoch: Epoch,
    /// Its phase.
    pub phase: Phase,
    /// The primary or elected candidate; none while [`Phase::Forming`] or [`Phase::Revoking`].
    pub primary: Option<NodeId>,
    /// The previous primary, until the current epoch opens.
    pub deposed: Option<NodeId>,
    /// The replicas that may acknowledge or, while revoking, that must be revoked. It always includes every replica
    /// that actually can acknowledge (I3).
    pub ack_set: BTreeMap<NodeId, Incarnation>,
    /// Commits do not wait for an acknowledgement: the ack set is empty, and the policy or an operator allows it.
    #[serde(default)]
    pub unprotected: bool,
    /// The log index of the last `Protection` change, which set whether commits wait for an acknowledgement. The
    /// primary must accept an order this recent before a replica joins the empty set.
    #[serde(default)]
    #[serde(rename = "protected_from")]
    pub protection_index: u64,
    /// The position that the primary of the current epoch must hold, as committed at its election.
    pub required: GtidSet,
    /// The highest position that each node was seen to have since that election. Empty before log format 4.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub watermarks: BTreeMap<NodeId, Watermark>,
    /// The operation that began the present epoch.
    pub operation: Option<Operation>,
    /// The record of which server was allowed to write which sequence numbers.
    pub timeline: Timeline,
    /// The cluster starts from an adopted data directory: an empty node cannot be its first primary.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub seeded: bool,
    /// Known data directories.
    pub nodes: BTreeMap<NodeId, NodeRecord>,
    /// Nodes whose data directory is being replaced.
    #[serde(default)]
    pub rebuilds: BTreeMap<NodeId, Rebuild>,
    /// Data directories whose rebuild an operator cancelled. The planner does not start it again.
    #[serde(default)]
    #[serde(rename = "spared")]
    pub cancelled_rebuilds: BTreeMap<NodeId, Incarnation>,
    /// The routers that agents may admit.
    pub routers: Admission,
    /// No automatic action while set.
    pub paused: Option<Pause>,
    /// Nodes in maintenance mode, with who requested it and why.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub maintenance: BTreeMap<NodeId, Pause>,
    /// The last epochs, oldest first.
    pub history: VecDeque<EpochRecord>,
    /// The latest events, oldest first.
    #[serde(rename = "journal")]
    pub event_log: VecDeque<EventLogEntry>,
}

impl State {
    /// Whether the agreed log format has codes in evidence and events.
    pub(crate) const fn stores_codes(&self) -> bool {
        self.format >= 3
    }

    /// Whether the agreed log format has maintenance mode.
    #[must_use]
    pub const fn supports_maintenance(&self) -> bool {
        self.format >= 3
    }

    /// Whether a node is in maintenance and is not the primary, so that its absence is expected.
    #[must_use]
    pub fn is_out_of_service(&self, node: &NodeId) -> bool {
        self.maintenance.contains_key(node) && self.primary.as_ref() != Some(node)
    }

    /// Whether commits may continue unprotected once no replica can acknowledge: by policy, or by an operator's request
    /// during a rebuild.
    #[must_use]
    pub fn allows_unprotected(&self) -> bool {
        let declared = |spec: &ClusterSpec| spec.policy.empty_ack_set == EmptyAckSet::Degrade;
        self.spec.as_ref().is_some_and(declared) || self.rebuilds.values().any(|rebuild| rebuild.unprotected)
    }

    /// Whether an operator has declared a node lost, and accepted losing the writes that only it had.
    #[must_use]
    pub fn accepts_loss(&self) -> bool {
        self.rebuilds.values().any(|rebuild| rebuild.accept_loss)
    }
}

impl Evidence {
    /// Attaches a code, in the encoding that the log format of `state` allows.
    #[must_use]
    pub fn with_code(mut self, code: EvidenceCode, state: &State) -> Self {
        if state.stores_codes() {
            self.code = Some(code);
        } else {
            self.fact = legacy::evidence_text(code, self.fact);
        }
        self
    }
}

/// The phase of the current epoch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// The cluster has never had a primary.
    #[default]
    Forming,
    /// The old term is over; its ack set is being revoked.
    Revoking,
    /// The primary is elected and is being promoted.
    Elected,
    /// Clients are served.
    Open,
}

/// The operation that began an epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// Its id.
    pub id: OperationId,
    /// Its cause.
    pub cause: Cause,
    /// The requester.
    pub by: String,
    /// Whether it began during a pause. Until the pause ends, only the recovered primary may then be elected.
    #[serde(default)]
    pub in_pause: bool,
}

/// A known data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    /// Its lifetime id.
    pub incarnation: Incarnation,
    /// The `server_id` it writes under.
    pub server_id: u32,
}

/// A cluster's pause, or a node's maintenance mode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// The operator.
    pub by: String,
    /// The operator's reason.
    pub why: String,
    /// When it began.
    pub at: UnixMillis,
    /// When it expires, if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<UnixMillis>,
}

/// The history of one epoch, with the evidence for its decisions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochRecord {
    /// The epoch.
    pub epoch: Epoch,
    /// Why it began.
    pub cause: Cause,
    /// The requester.
    pub by: String,
    /// The previous primary.
    pub deposed: Option<NodeId>,
    /// Its primary, once elected.
    pub primary: Option<NodeId>,
    /// Log index of the Elect entry: the fencing token.
    #[serde(rename = "token")]
    pub fencing_token: Option<u64>,
    /// The primary's position at its election.
    pub required: GtidSet,
    /// The positions that were compared.
    pub positions: BTreeMap<NodeId, GtidSet>,
    /// When it began.
    pub began_at: UnixMillis,
    /// When the primary was elected.
    pub elected_at: Option<UnixMillis>,
    /// When it opened.
    pub opened_at: Option<UnixMillis>,
    /// The evidence, in the order of the decisions.
    pub evidence: Vec<Evidence>,
}

/// The event that records one applied command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventLogEntry {
    /// Log index.
    pub index: u64,
    /// When it was proposed.
    pub at: UnixMillis,
    /// The requester.
    pub by: String,
    /// Its idempotency key.
    pub key: OperationId,
    /// Epoch after it.
    pub epoch: Epoch,
    /// Stable kind, for example `begin`.
    pub kind: String,
    /// A description for operators.
    pub what: String,
    /// Structured data in addition to `kind`. None before log format 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<EventDetail>,
}

/// The structured part of an event.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventDetail {
    /// The node that the event is about.
    pub node: Option<NodeId>,
    /// Whether it reports a fault or a weakened guarantee.
    pub warning: bool,
}

impl EventLogEntry {
    /// Whether the event is of this kind.
    #[must_use]
    pub fn is(&self, kind: EventKind) -> bool {
        self.kind == kind.as_str()
    }

    /// The node that the event is about, if known.
    #[must_use]
    pub fn node(&self) -> Option<NodeId> {
        match &self.detail {
            Some(detail) => detail.node.clone(),
            None => legacy::event_node(&self.kind, &self.what),
        }
    }

    /// Whether the event concerns the node with this name.
    #[must_use]
    pub fn concerns(&self, name: &str) -> bool {
        match self.node() {
            Some(node) => node.as_str() == name,
            None => legacy::event_names(&self.what, name),
        }
    }

    /// Whether the event reports a fault or a weakened guarantee.
    #[must_use]
    pub fn is_warning(&self) -> bool {
        match &self.detail {
            Some(detail) => detail.warning,
            None => legacy::event_is_warning(&self.kind, &self.what),
        }
    }
}
