//! The Raft messages whose JSON differs between openraft versions. Supervisors of different releases must understand each other.

use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest};
use serde::{Deserialize, Serialize};

use crate::types::{LogId, TypeConfig, Vote};

/// The reply to `AppendEntries`. A follower accepts all entries of a request or none.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum AppendReply {
    Success,
    Conflict,
    HigherVote(Vote),
}

impl From<AppendResult<TypeConfig>> for AppendReply {
    fn from(result: AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

impl AppendReply {
    /// Converts to openraft's result. Returns `None` for a conflict at the start of the log, which no correct follower
    /// reports.
    pub(super) fn result(self, request: &AppendEntriesRequest<TypeConfig>) -> Option<AppendResult<TypeConfig>> {
        Some(match self {
            Self::Success => Ok(request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id)),
            Self::Conflict => Err(AppendError::Conflict {
                log_id: request.prev_log_id?,
                hint: None,
            }),
            Self::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        })
    }
}

/// A request for a vote.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct VoteMessage {
    vote: Vote,
    last_log_id: Option<LogId>,
    /// Releases before 0.2.0 send and read only this flag.
    #[serde(default)]
    leadership_transfer: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    leadership_transfer_from: Option<Vote>,
}

impl From<VoteRequest<TypeConfig>> for VoteMessage {
    fn from(request: VoteRequest<TypeConfig>) -> Self {
        Self {
            vote: request.vote,
            last_log_id: request.last_log_id,
            leadership_transfer: request.leadership_transfer_from.is_some(),
            leadership_transfer_from: request.leadership_transfer_from,
        }
    }
}

impl VoteMessage {
    /// `own` is the receiver's vote. A transfer that names no leader was authorised by the leader of the preceding term.
    pub(super) fn request(self, own: Vote) -> VoteRequest<TypeConfig> {
        let follows_own =
            self.leadership_transfer && own.leader_id.term.checked_add(1) == Some(self.vote.leader_id.term);
        VoteRequest {
            vote: self.vote,
            last_log_id: self.last_log_id,
            leadership_transfer_from: self.leadership_transfer_from.or_else(|| follows_own.then_some(own)),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn append_replies_keep_their_released_form() {
        let replies = [
            AppendReply::Success,
            AppendReply::Conflict,
            AppendReply::HigherVote(Vote::new(5, 2)),
        ];
        let vote = json!({"leader_id": {"term": 5, "voted_for": 2}, "committed": false});
        assert_eq!(json!(replies), json!(["Success", "Conflict", {"HigherVote": vote}]));
    }

    #[test]
    fn leadership_transfers_work_with_older_peers() {
        let old = json!({"vote": Vote::new(5, 2), "last_log_id": null, "leadership_transfer": true});
        let request = |own| VoteMessage::deserialize(&old).unwrap().request(own);
        let leader = Vote::new_committed(4, 1);
        assert_eq!(request(leader).leadership_transfer_from, Some(leader));
        assert_eq!(request(Vote::new_committed(3, 1)).leadership_transfer_from, None);
        assert_eq!(json!(VoteMessage::from(request(leader)))["leadership_transfer"], true);
    }
}
