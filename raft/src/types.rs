//! openraft's type parameters, named once; nothing outside this crate sees them as generics.

use std::fmt;

use quorate_model::{Command, Reply};
use serde::{Deserialize, Serialize};

/// Version of the command encoding that this build writes. Since 2 a command names its cluster.
pub const COMMAND_VERSION: u16 = 2;

/// The id of one Raft log. A supervisor that lost its disk rejoins under a new id.
pub type RaftId = u64;

openraft::declare_raft_types!(
    /// openraft's parameters for Quorate: standard leader ids, so that a term has one leader.
    pub TypeConfig:
        D = Proposal,
        R = Outcome,
        NodeId = RaftId,
        Node = Member,
        Term = u64,
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
);

pub(crate) type Entry = openraft::type_config::alias::EntryOf<TypeConfig>;
pub(crate) type LogId = openraft::type_config::alias::LogIdOf<TypeConfig>;
pub(crate) type Membership = openraft::type_config::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<TypeConfig>;
pub(crate) type Vote = openraft::type_config::alias::VoteOf<TypeConfig>;

/// A member of the Raft group: the supervisor's stable name and its addresses.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Member {
    /// The supervisor's name, for example `s1`.
    pub name: String,
    /// `host:port` of its Raft listener.
    pub raft_addr: String,
    /// Base URL or `host:port` of its REST API, handed to clients that must go to the leader.
    pub api_addr: String,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name, self.raft_addr)
    }
}

/// The payload of a log entry: a command and the version of its encoding.
///
/// The command stays JSON until it is applied, so a voter of an older build can store and replicate a command that it
/// does not support; see [`Compatibility`](crate::Compatibility).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// Version of the command's encoding.
    pub v: u16,
    /// The command.
    pub command: serde_json::Value,
}

impl Proposal {
    /// Encodes a command.
    ///
    /// # Errors
    /// The command does not serialise; it was never proposed.
    pub fn new(command: &Command) -> Result<Self, serde_json::Error> {
        Ok(Self {
            v: COMMAND_VERSION,
            command: serde_json::to_value(command)?,
        })
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command v{}", self.v)
    }
}

/// The result of applying an entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The state machine's reply to a command.
    Replied(Reply),
    /// A blank or membership entry, which has no reply.
    Internal,
}
