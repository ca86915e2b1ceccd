//! This node's view of the Raft leadership.

use tokio::time::Instant;

use crate::types::RaftId;

/// This node's role in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Not in a group yet.
    Forming,
    /// Receives the log, has no vote.
    Learner,
    /// Follows a leader, or waits for one.
    Follower,
    /// Stands for election.
    Candidate,
    /// Is the leader. That alone does not permit external actions: see
    /// [`Node::quorum_acked_age`](crate::Node::quorum_acked_age).
    Leader,
    /// Raft has stopped; restart the process.
    Stopped,
}

/// This node's view of the Raft leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leadership {
    /// This node's role.
    pub role: Role,
    /// The term.
    pub term: u64,
    /// The leader of the term, if it is this node or has been in contact recently.
    pub leader: Option<RaftId>,
    /// When the role, term or leader last changed.
    pub since: Instant,
}

impl Leadership {
    pub(super) fn forming() -> Self {
        Self {
            role: Role::Forming,
            term: 0,
            leader: None,
            since: Instant::now(),
        }
    }

    /// Whether role, term and leader are equal, ignoring `since`.
    pub(super) fn same(&self, other: &Self) -> bool {
        (self.role, self.term, self.leader) == (other.role, other.term, other.leader)
    }
}
