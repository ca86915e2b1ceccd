//! Decides which internal query must follow a reply that left part of the session's state unreported.

use super::needs::{Effect, Placement};
use super::request::{ClientCommand, find};
use super::route::ServerRole;
use super::state::SessionState;
use crate::sql::set::values::unscoped_assignments;
use crate::sql::verdict::Facts;
use crate::wire::command::Command;
use crate::wire::ok::Status;
use crate::wire::reply::{End, Outcome};

/// The state to query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FollowUp {
    /// The GTID of a bulk write, which servers up to at least 10.11 omit from its reply.
    Position,
    /// The effects of a statement that failed. An ERR packet has neither a GTID nor status flags.
    Failure,
    /// The client has changed session tracking, as MariaDB Connector/J does when it connects.
    Tracking,
    /// Variables that were set without a scope, whose values are not reported.
    Unscoped,
    /// A generated id that the reply does not contain.
    LastInsertId,
    /// The user variables that `GET DIAGNOSTICS` has set.
    Diagnostics,
}

pub(crate) fn required_follow_up(
    state: &SessionState,
    command: &ClientCommand<'_>,
    server_role: ServerRole,
    outcome: &Outcome,
) -> Option<FollowUp> {
    let request = command.request;
    let (profile, failed) = (&request.profile, outcome.end != End::Ok);
    let may_set_variables = match profile.effect {
        Effect::Session => true,
        Effect::Unknown => outcome.state_changed || !outcome.changes.is_empty() || failed,
        _ => false,
    };
    if may_set_variables && mentions_tracking(command.text()) {
        return Some(FollowUp::Tracking);
    }
    if server_role == ServerRole::Primary && failed && request.executes() {
        let autocommits = state.transaction.is_none();
        let may_have_effects = match profile.effect {
            Effect::Unknown | Effect::Ddl | Effect::Session => true,
            Effect::Dml | Effect::DmlReturning | Effect::Load(_) => autocommits,
            Effect::Read => profile.facts.has(Facts::MAY_WRITE) && autocommits,
            _ => false,
        };
        return may_have_effects.then_some(FollowUp::Failure);
    }
    if request.command == Command::StmtBulkExecute && server_role == ServerRole::Primary && outcome.gtid.is_none() {
        // In a transaction, the COMMIT reports it.
        return (!state.status.any(Status::IN_TRANS)).then_some(FollowUp::Position);
    }
    match profile.effect {
        Effect::Session | Effect::Unknown if request.executes() => unscoped_assignments(command.text(), state.dialect)
            .next()
            .map(|_| FollowUp::Unscoped),
        // Such statements are rare. After others, the id is read when the session leaves its connection.
        Effect::DmlReturning | Effect::Read
            if server_role == ServerRole::Primary && state.last_insert_id.was_set_by(command) =>
        {
            Some(FollowUp::LastInsertId)
        }
        Effect::Read
            if profile.placement == Placement::SameAsPrevious && profile.facts.has(Facts::SETS_USER_VARIABLES) =>
        {
            Some(FollowUp::Diagnostics)
        }
        _ => None,
    }
}

/// Whether a statement may change session tracking.
pub(crate) fn mentions_tracking(text: &[u8]) -> bool {
    find(text, b"session_track_").is_some()
}
