//! What is agreed.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::mariadb::{Admission, ClusterSpec, EmptyAckSet, Evidence, GtidSet, Rebuild, Timeline};
use crate::{Cause, Epoch, Incarnation, NodeId, OperationId, UnixMillis, legacy};

/// Epochs kept with their evidence; older ones are in the journal only.
pub const HISTORY_MAX: usize = 64;
/// Journal entries kept; the log before them is in the supervisors' own logs.
pub const JOURNAL_MAX: usize = 1024;

/// In whose name the planner's own changes are committed.
pub const PLANNER: &str = "planner";

/// The agreed state of one database cluster. Changed only by [`State::apply`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The declaration; none before the first leader.
    pub spec: Option<ClusterSpec>,
    /// Log index of the last applied command.
    pub index: u64,
    /// The newest [format](crate::FORMAT) that every supervisor understands, as agreed; 0 until they have said so.
    #[serde(default)]
    pub format: u32,
    /// The present epoch.
    pub epoch: Epoch,
    /// How far it is.
    pub phase: Phase,
    /// Who leads the present epoch; none while [`Phase::Forming`] or [`Phase::Revoking`].
    pub primary: Option<NodeId>,
    /// Who led before, until the present epoch is open.
    pub deposed: Option<NodeId>,
    /// Ack set S: who may acknowledge, or while revoking: who must be revoked. An over-approximation at every instant.
    pub ack_set: BTreeMap<NodeId, Incarnation>,
    /// Commits wait for nobody: the ack set is empty, by declared policy or because an operator said so.
    #[serde(default)]
    pub unprotected: bool,
    /// Log index from which on they wait again before a replica joins the empty set.
    #[serde(default)]
    pub protected_from: u64,
    /// What the primary of the present epoch must hold, as agreed at its election.
    pub required: GtidSet,
    /// The operation that began the present epoch.
    pub operation: Option<Operation>,
    /// Who was entitled to write what.
    pub timeline: Timeline,
    /// The cluster starts from an adopted data directory: an empty node cannot be its first primary.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub seeded: bool,
    /// Known data directories.
    pub nodes: BTreeMap<NodeId, NodeRecord>,
    /// Nodes whose data directory is being replaced.
    #[serde(default)]
    pub rebuilds: BTreeMap<NodeId, Rebuild>,
    /// Data directories whose rebuild an operator called off: the planner does not begin it again.
    #[serde(default)]
    pub spared: BTreeMap<NodeId, Incarnation>,
    /// Which routers doors may admit.
    pub routers: Admission,
    /// No automatic action while set.
    pub paused: Option<Pause>,
    /// Nodes in maintenance mode, with who requested it and why.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub maintenance: BTreeMap<NodeId, Pause>,
    /// The last epochs, oldest first.
    pub history: VecDeque<EpochRecord>,
    /// The last commands in words, oldest first.
    pub journal: VecDeque<JournalEntry>,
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

    /// Whether commits may go on without protection once nobody can acknowledge: declared so, or agreed to by an operator for the
    /// time of a rebuild.
    #[must_use]
    pub fn degrades(&self) -> bool {
        let declared = |spec: &ClusterSpec| spec.policy.empty_ack_set == EmptyAckSet::Degrade;
        self.spec.as_ref().is_some_and(declared) || self.rebuilds.values().any(|rebuild| rebuild.unprotected)
    }

    /// Whether an operator gave up a node, with what only it had, so that the others can go on.
    #[must_use]
    pub fn accepts_loss(&self) -> bool {
        self.rebuilds.values().any(|rebuild| rebuild.accept_loss)
    }
}

/// How far the present epoch is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// No primary yet, ever.
    #[default]
    Forming,
    /// The old term is over; its ack set is being revoked.
    Revoking,
    /// The primary is chosen and prepares.
    Elected,
    /// Clients are served.
    Open,
}

/// The operation that began an epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// Its id.
    pub id: OperationId,
    /// Why.
    pub cause: Cause,
    /// Who asked.
    pub by: String,
    /// Whether it began in a pause: then the primary that came back by itself leads again, and nobody else until the pause ends.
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

/// Why nothing is done automatically.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// Who paused.
    pub by: String,
    /// Why.
    pub why: String,
    /// When.
    pub at: UnixMillis,
    /// When it ends by itself, if it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<UnixMillis>,
}

/// One epoch, with everything that it rests on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpochRecord {
    /// The epoch.
    pub epoch: Epoch,
    /// Why it began.
    pub cause: Cause,
    /// Who asked.
    pub by: String,
    /// Who led before.
    pub deposed: Option<NodeId>,
    /// Who leads it.
    pub primary: Option<NodeId>,
    /// Log index of the Elect entry: the fencing token.
    pub token: Option<u64>,
    /// What the primary held when elected.
    pub required: GtidSet,
    /// The positions that were compared.
    pub positions: BTreeMap<NodeId, GtidSet>,
    /// When it began, was decided and opened.
    pub began_at: UnixMillis,
    /// When the primary was elected.
    pub elected_at: Option<UnixMillis>,
    /// When it opened.
    pub opened_at: Option<UnixMillis>,
    /// What was seen, in the order of the decisions.
    pub evidence: Vec<Evidence>,
}

/// One command in words.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalEntry {
    /// Log index.
    pub index: u64,
    /// When it was proposed.
    pub at: UnixMillis,
    /// Who asked.
    pub by: String,
    /// Its idempotency key.
    pub key: OperationId,
    /// Epoch after it.
    pub epoch: Epoch,
    /// Stable kind, for example `begin`.
    pub kind: String,
    /// What happened.
    pub what: String,
    /// What programs need to know beyond `kind`. None before log format 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<EventDetail>,
}

/// The structured part of a journal entry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventDetail {
    /// The node that the event is about.
    pub node: Option<NodeId>,
    /// Whether it reports a fault or a weakened guarantee.
    pub warning: bool,
}

impl JournalEntry {
    /// The node that the event is about, if known.
    #[must_use]
    pub fn node(&self) -> Option<NodeId> {
        match &self.detail {
            Some(detail) => detail.node.clone(),
            None => legacy::event_node(&self.kind, &self.what),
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
