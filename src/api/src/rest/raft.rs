//! `GET /v1/raft`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The supervisors as a Raft group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RaftView {
    /// Who answers.
    pub answered_by: String,
    /// Its term.
    pub term: u64,
    /// Who leads, as far as it knows.
    pub leader: Option<String>,
    /// Milliseconds since a quorum acknowledged the leader; only the leader knows.
    pub quorum_ms: Option<u64>,
    /// Whether a majority of the voters is there and has a leader, as seen by who answers.
    #[serde(default)]
    pub quorum: bool,
    /// Index of the last command applied here.
    pub applied: u64,
    /// The members, by id.
    pub members: Vec<MemberView>,
}

/// One member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberView {
    /// Its name.
    pub id: String,
    /// Its place, or that it is not there.
    pub role: MemberRole,
    /// Milliseconds since it was last heard of by who answers; none if it never was.
    #[serde(default)]
    pub silent_ms: Option<u64>,
    /// `host:port` of its Raft listener.
    pub raft: String,
    /// Base URL of its REST API.
    pub api: String,
}

/// A supervisor's place in Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MemberRole {
    /// Leads.
    Leader,
    /// Votes.
    Follower,
    /// Is being brought up to date and does not vote yet.
    Learner,
    /// Configured, but not a member (yet).
    Absent,
    /// A member that was not heard of for two seconds by who answers, or that the leader's log has not reached for three.
    Unreachable,
}

impl MemberRole {
    /// Whether it counts for a majority now.
    #[must_use]
    pub const fn votes(self) -> bool {
        matches!(self, Self::Leader | Self::Follower)
    }
}

/// Header of every answer of a supervisor that is not in touch with a majority: another one may know more.
pub const LEADERLESS: &str = "quorate-leaderless";

/// Header of a reply that a follower read from its own copy of the log, which may lag behind the leader's.
pub const FROM_FOLLOWER: &str = "quorate-follower";
