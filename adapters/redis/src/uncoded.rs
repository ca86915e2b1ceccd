//! Errors that Redis reports with the generic code `ERR`, so that only their text identifies them.

use redis::RedisError;

use crate::StepError;

/// An error reply that a step must tell apart from other `ERR` replies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ErrReplyKind {
    /// `CLUSTER FORGET` names a node that the server does not know.
    UnknownNode,
    /// `CLUSTER ADDSLOTSRANGE` names a slot that has an owner.
    SlotAssigned,
    /// `CLUSTER DELSLOTS` names a slot that has no owner.
    SlotUnassigned,
    /// `CLUSTER SETSLOT` was sent to a replica.
    NotMaster,
    /// The target of `MIGRATE` has the key. The source wraps the target's error code in its own error.
    TargetHasKey,
    /// The target of `MIGRATE` has reached `maxmemory`.
    TargetFull,
}

impl ErrReplyKind {
    fn of(error: &RedisError) -> Option<Self> {
        const PHRASES: [(&str, ErrReplyKind); 5] = [
            ("Unknown node", ErrReplyKind::UnknownNode),
            ("already busy", ErrReplyKind::SlotAssigned),
            ("already unassigned", ErrReplyKind::SlotUnassigned),
            ("only with masters", ErrReplyKind::NotMaster),
            ("BUSYKEY", ErrReplyKind::TargetHasKey),
        ];
        // The whole text is searched, because the error of a pipeline lists those of its commands.
        let text = error.to_string();
        let found = PHRASES.into_iter().find(|(phrase, _)| text.contains(phrase));
        found.map(|(_, kind)| kind).or_else(|| {
            let is_full = error.detail()?.split(' ').any(|word| word == "OOM");
            is_full.then_some(Self::TargetFull)
        })
    }
}

impl StepError {
    /// Whether a server refused the command with this error.
    pub(crate) fn is(&self, kind: ErrReplyKind) -> bool {
        matches!(self, Self::Refused { source, .. } if ErrReplyKind::of(source) == Some(kind))
    }
}

/// Whether a reply is the refusal of a connection at `maxclients`. In a cluster, its text continues differently.
pub(crate) fn is_at_max_clients(reply: &str) -> bool {
    reply.contains("max number of clients")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn classify(reply: &str) -> Option<ErrReplyKind> {
        let value = redis::parse_redis_value(format!("-{reply}\r\n").as_bytes()).unwrap();
        ErrReplyKind::of(&value.extract_error().unwrap_err())
    }

    #[test]
    fn replies_are_identified_by_their_text() {
        for (reply, expected) in [
            ("ERR Unknown node 07c37dfe", ErrReplyKind::UnknownNode),
            ("ERR Slot 7 is already busy", ErrReplyKind::SlotAssigned),
            ("ERR Slot 7 is already unassigned", ErrReplyKind::SlotUnassigned),
            ("ERR Please use SETSLOT only with masters.", ErrReplyKind::NotMaster),
            (
                "ERR Target instance replied with error: BUSYKEY Target key name already exists.",
                ErrReplyKind::TargetHasKey,
            ),
            (
                "ERR Target instance replied with error: OOM command not allowed when used memory > 'maxmemory'.",
                ErrReplyKind::TargetFull,
            ),
        ] {
            assert_eq!(classify(reply), Some(expected), "{reply}");
        }
    }

    #[test]
    fn a_full_source_is_not_a_full_target() {
        assert_eq!(
            classify("OOM command not allowed when used memory > 'maxmemory'."),
            None
        );
    }
}
