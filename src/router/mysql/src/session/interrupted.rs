//! Classifies the command that a lost connection interrupted, and chooses the recovery action.
//!
//! For the primary, `recover/plan.rs` has the rules. On a replica, a read is retried only outside a transaction, if it
//! is fully buffered and the client has received none of its reply.

use super::needs::Effect;
use super::request::{ClientCommand, Request};
use super::state::{DeferredError, SessionState};
use super::transaction_log::binlog_mark;
use crate::recover::failure::Failure;
use crate::recover::marker::Target;
use crate::recover::plan::{Action, InFlight, LossContext, ReplyProgress, at_loss};
use crate::wire::command::Command;

/// The error for a fetch, outside a transaction, from a replica that was lost.
pub(crate) const CURSOR_LOST: Failure = Failure::Interrupted {
    why: "the cursor was lost with its server",
};

/// The primary was lost during a command. `found_rows` is the client's `CLIENT_FOUND_ROWS`.
pub(crate) fn on_primary(
    state: &SessionState,
    command: &ClientCommand<'_>,
    answered: ReplyProgress,
    found_rows: bool,
) -> Action {
    at_loss(LossContext {
        in_flight: in_flight(command),
        answered,
        transaction: state.transaction.as_ref(),
        pinned: state.pins.first_essential().map(|pin| pin.name()),
        found_rows,
    })
}

/// The primary was lost between two commands.
pub(crate) fn while_idle(state: &mut SessionState) {
    let action = at_loss(LossContext {
        in_flight: InFlight::Idle,
        answered: ReplyProgress::Nothing,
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
        | Action::Resolve(_) => return,
    };
    state.deferred = Some(DeferredError { failure, ends_session });
}

/// A replica was lost during a command.
pub(crate) fn on_replica(request: &Request, answered: ReplyProgress, in_transaction: bool) -> Action {
    let why = "the replica was lost while it answered";
    match answered {
        ReplyProgress::PartialPacket => Action::Close(Failure::Interrupted { why }),
        _ if in_transaction => Action::Fail(read_only_transaction_lost()),
        ReplyProgress::Nothing if request.command == Command::StmtFetch => Action::Fail(CURSOR_LOST),
        ReplyProgress::Nothing if request.whole => Action::Repeat,
        ReplyProgress::Nothing | ReplyProgress::Packets => Action::Fail(Failure::Interrupted { why }),
    }
}

pub(crate) fn read_only_transaction_lost() -> Failure {
    Failure::Retry {
        why: "the replica of this read-only transaction was lost".to_owned(),
    }
}

/// The table to look for in the binlog; any, for the end of a transaction.
pub(crate) fn target(state: &SessionState, command: &ClientCommand<'_>) -> Target {
    if command.request.needs.effect == Effect::Commit || state.transaction.is_some() || command.text().is_empty() {
        return Target::ANY;
    }
    Target::of(command.text())
}

/// Whether the command commits an open transaction, explicitly or implicitly.
pub(crate) fn commits(command: &ClientCommand<'_>) -> bool {
    command.request.needs.effect == Effect::Ddl
        || matches!(in_flight(command), InFlight::Commit | InFlight::ImplicitCommit)
}

fn in_flight(command: &ClientCommand<'_>) -> InFlight {
    let request = command.request;
    let (needs, whole) = (&request.needs, request.whole);
    match (request.command, needs.effect) {
        (Command::StmtFetch, _) => InFlight::Fetch,
        _ if needs.may_hide_writes() => InFlight::Other,
        (_, Effect::Commit) => InFlight::Commit,
        (_, Effect::Rollback) => InFlight::Rollback,
        (_, Effect::Read) if whole && (needs.is_repeatable() || needs.facts.only_takes_sequence_values()) => {
            InFlight::Repeatable
        }
        (_, Effect::Begin) if whole => InFlight::ImplicitCommit,
        (_, Effect::Session) if whole && command.mentions(b"autocommit") => InFlight::ImplicitCommit,
        (_, Effect::Savepoint | Effect::Session) if whole => InFlight::Repeatable,
        _ => match binlog_mark(request) {
            Some(mark) if needs.is_marked() => InFlight::Write {
                mark,
                repeatable: whole && needs.effect != Effect::Load(true),
            },
            _ => InFlight::Other,
        },
    }
}
