//! Classifies the command that a lost connection interrupted, and chooses the recovery action.
//!
//! For the primary, `recover/plan.rs` has the rules. On a replica, a read is retried only outside a transaction, if it
//! is fully buffered and the client has received none of its reply.

use super::needs::Effect;
use super::request::{ClientCommand, Request};
use super::state::{DeferredError, SessionState};
use super::transaction_log::binlog_form;
use crate::recover::failure::Failure;
use crate::recover::marker::TargetTable;
use crate::recover::plan::{Action, InFlight, LossContext, ReplyProgress, action_on_loss};
use crate::wire::command::Command;

/// The error for a fetch, outside a transaction, from a replica that was lost.
pub(crate) const CURSOR_LOST: Failure = Failure::Interrupted {
    why: "the cursor was lost with its server",
};

/// The primary was lost during a command. `found_rows` is the client's `CLIENT_FOUND_ROWS`.
pub(crate) fn on_primary(
    state: &SessionState,
    command: &ClientCommand<'_>,
    progress: ReplyProgress,
    found_rows: bool,
) -> Action {
    action_on_loss(LossContext {
        in_flight: in_flight(command),
        progress,
        transaction: state.transaction.as_ref(),
        pinned: state.pins.first_essential().map(|pin| pin.name()),
        found_rows,
    })
}

/// The primary was lost between two commands.
pub(crate) fn while_idle(state: &mut SessionState) {
    let action = action_on_loss(LossContext {
        in_flight: InFlight::Idle,
        progress: ReplyProgress::Nothing,
        transaction: state.transaction.as_ref(),
        pinned: state.pins.first_essential().map(|pin| pin.name()),
        found_rows: false,
    });
    let (failure, ends_session) = match action {
        Action::Fail(failure) => {
            state.end_transaction();
            (failure, false)
        }
        Action::Close(failure) => (failure, true),
        Action::Reattach
        | Action::Repeat
        | Action::RepeatOutside { .. }
        | Action::Replay
        | Action::AnswerOk
        | Action::LookUpOutcome(_) => return,
    };
    state.deferred_error = Some(DeferredError { failure, ends_session });
}

/// A replica was lost during a command.
pub(crate) fn on_replica(request: &Request, progress: ReplyProgress, in_transaction: bool) -> Action {
    let why = "the replica was lost while it answered";
    match progress {
        ReplyProgress::PartialPacket => Action::Close(Failure::Interrupted { why }),
        _ if in_transaction => Action::Fail(read_only_transaction_lost()),
        ReplyProgress::Nothing if request.command == Command::StmtFetch => Action::Fail(CURSOR_LOST),
        ReplyProgress::Nothing if request.fully_buffered => Action::Repeat,
        ReplyProgress::Nothing | ReplyProgress::Packets => Action::Fail(Failure::Interrupted { why }),
    }
}

pub(crate) fn read_only_transaction_lost() -> Failure {
    Failure::Retry {
        why: "the replica of this read-only transaction was lost".to_owned(),
    }
}

/// The table to look for in the binlog; any, for the end of a transaction.
pub(crate) fn target(state: &SessionState, command: &ClientCommand<'_>) -> TargetTable {
    if command.request.profile.effect == Effect::Commit || state.transaction.is_some() || command.text().is_empty() {
        return TargetTable::ANY;
    }
    TargetTable::of(command.text())
}

/// Whether the command commits an open transaction, explicitly or implicitly.
pub(crate) fn commits(command: &ClientCommand<'_>) -> bool {
    command.request.profile.effect == Effect::Ddl
        || matches!(in_flight(command), InFlight::Commit | InFlight::ImplicitCommit)
}

fn in_flight(command: &ClientCommand<'_>) -> InFlight {
    let request = command.request;
    let (profile, fully_buffered) = (&request.profile, request.fully_buffered);
    match (request.command, profile.effect) {
        (Command::StmtFetch, _) => InFlight::Fetch,
        _ if profile.may_hide_writes() => InFlight::Other,
        (_, Effect::Commit) => InFlight::Commit,
        (_, Effect::Rollback) => InFlight::Rollback,
        (_, Effect::Read)
            if fully_buffered && (profile.is_repeatable() || profile.facts.only_takes_sequence_values()) =>
        {
            InFlight::Repeatable
        }
        (_, Effect::Begin) if fully_buffered => InFlight::ImplicitCommit,
        (_, Effect::Session) if fully_buffered && command.mentions(b"autocommit") => InFlight::ImplicitCommit,
        (_, Effect::Savepoint | Effect::Session) if fully_buffered => InFlight::Repeatable,
        _ => match binlog_form(request) {
            Some(form) if profile.is_marked() => InFlight::Write {
                binlog_form: form,
                // `Load(true)` is a `LOAD DATA` whose file the client sends.
                repeatable: fully_buffered && profile.effect != Effect::Load(true),
            },
            _ => InFlight::Other,
        },
    }
}
