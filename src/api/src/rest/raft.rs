//! `GET /v1/raft`, `POST /v1/raft/remove`, and the supervisors in `GET /v1/status`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::BuildInfo;

/// The supervisors as a Raft group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RaftView {
    /// The responding supervisor.
    pub answered_by: String,
    /// Its term.
    pub term: u64,
    /// The leader, as far as it knows.
    pub leader: Option<String>,
    /// Milliseconds since a quorum acknowledged the leader; only the leader knows.
    pub quorum_ms: Option<u64>,
    /// Whether a majority of the voters is reachable and has a leader, as seen by the responding supervisor.
    #[serde(default)]
    pub quorum: bool,
    /// Index of the last command applied here.
    pub applied: u64,
    /// The configured supervisors, then the other Raft members.
    pub members: Vec<MemberView>,
}

/// One member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberView {
    /// Its name.
    pub id: String,
    /// Its role, or that it is absent or unreachable.
    pub role: MemberRole,
    /// Milliseconds since the responding supervisor last received a message from it; none if it never has.
    #[serde(default)]
    pub silent_ms: Option<u64>,
    /// It is a Raft member, but not in the responding supervisor's `peers`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undeclared: bool,
    /// Its disk is an old copy, and it has not rejoined yet. Known only to the leader and to that supervisor.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rewound: bool,
    /// `host:port` of its Raft listener.
    pub raft: String,
    /// Base URL of its REST API.
    pub api: String,
}

/// A supervisor's role in Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MemberRole {
    /// The leader.
    Leader,
    /// A voter that is not the leader.
    Follower,
    /// A member that is catching up and does not vote yet.
    Learner,
    /// Configured, but not a member (yet).
    Absent,
    /// A member that has sent nothing to the responding supervisor for two seconds, or that the leader's log has not
    /// reached for three.
    Unreachable,
}

impl MemberRole {
    /// Whether it counts for a majority now.
    #[must_use]
    pub const fn votes(self) -> bool {
        matches!(self, Self::Leader | Self::Follower)
    }
}

/// The header on every reply of a supervisor that has no contact with a majority. Another supervisor may have newer
/// state.
pub const LEADERLESS: &str = "quorate-leaderless";

/// Header of a reply that a follower read from its own copy of the log, which may lag behind the leader's.
pub const FROM_FOLLOWER: &str = "quorate-follower";

/// One supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SupervisorStatus {
    /// Its id.
    pub id: String,
    /// The machine that it runs on, or last ran on; absent if the responding supervisor does not know it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// Its role in Raft, or that it is absent or unreachable.
    pub role: MemberRole,
    /// Milliseconds since the responding supervisor last received a message from it; none if it never has.
    #[serde(default)]
    pub silent_ms: Option<u64>,
    /// It is a Raft member, but not in the responding supervisor's `peers`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub undeclared: bool,
    /// Its disk is an old copy, and it has not rejoined yet. Known only to the leader and to that supervisor.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rewound: bool,
    /// Its Raft term. Known only for the responding supervisor and, through it, for the leader.
    pub term: u64,
    /// Base URL of its REST API.
    pub api: String,
    /// Its build; none if it is older than 0.2.0, or not connected to the responding supervisor.
    #[serde(default)]
    pub build: Option<BuildInfo>,
}

impl SupervisorStatus {
    /// Why this supervisor makes the overall state degraded, if it does.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        let problem = if self.undeclared {
            "is a Raft member, but is not configured"
        } else if self.rewound {
            "runs on an old copy of its disk"
        } else if self.role.votes() {
            return None;
        } else {
            "is not voting"
        };
        Some(format!("supervisor {} {problem}", self.id))
    }
}

/// `POST /v1/raft/remove`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveSupervisorRequest {
    /// The supervisor. It must be stopped, and in no supervisor's `peers`.
    pub name: String,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Check the request and change nothing.
    #[serde(default)]
    pub dry_run: bool,
}
