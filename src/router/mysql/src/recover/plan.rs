//! Decides how a session continues after losing its primary. No I/O and no clock.
//!
//! Inputs: the command in flight, how much of its reply the client has, the open transaction and the session's pins.
//! Rule: a command without lasting effects is retried, and an open transaction is replayed. A write or commit that may
//! have taken effect is first looked up in the binlog, or reported as unknown if it has no marker. A pinned session is
//! closed afterwards. Invariant: an interrupted write runs again only after the verdict `NotCommitted`, and is
//! confirmed only after `Committed`.

use super::failure::Failure;
use super::marker::BinlogForm;
use super::transaction::{ReplayBlocker, TransactionLog};
use super::verdict::{LookupKind, Verdict};

/// The command in flight when the server was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InFlight {
    /// Nothing: the last reply was complete.
    Idle,
    /// A command that is safe to repeat: a read that calls no stored function, `PREPARE`, `SET` of session state,
    /// `SAVEPOINT`, `BEGIN`, or a ping.
    Repeatable,
    /// One statement that writes.
    Write {
        /// How it appears in the binlog.
        binlog_form: BinlogForm,
        /// Whether the router can send it again in full. False once `LOAD DATA LOCAL` has consumed the client's file.
        repeatable: bool,
    },
    /// Implicitly commits an open transaction, and is otherwise safe to repeat: `BEGIN`, `SET autocommit=1`.
    ImplicitCommit,
    /// `COMMIT` without `AND CHAIN`.
    Commit,
    /// `ROLLBACK` of the whole transaction, without `AND CHAIN`.
    Rollback,
    /// `FETCH` from a cursor.
    Fetch,
    /// Anything else, such as `CALL`, a multi-statement, `COMMIT AND CHAIN`, `XA` or `SET GLOBAL`.
    Other,
}

/// How much of the reply the client has received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReplyProgress {
    /// No bytes.
    Nothing,
    /// Some complete packets; an error packet can still follow.
    Packets,
    /// Part of a packet; nothing valid can follow.
    PartialPacket,
}

/// The session's state when its server was lost.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LossContext<'a> {
    /// The command in flight.
    pub(crate) in_flight: InFlight,
    /// How much of its reply the client has received.
    pub(crate) progress: ReplyProgress,
    /// The open transaction; also an empty one, while `autocommit` is off.
    pub(crate) transaction: Option<&'a TransactionLog>,
    /// The pin that prevents moving the session to another server, if any.
    pub(crate) pinned: Option<&'a str>,
    /// Whether the session has `CLIENT_FOUND_ROWS`.
    pub(crate) found_rows: bool,
}

/// The recovery action.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    /// Restore the session's state on a new server. No command awaits a reply.
    Reattach,
    /// Restore the session's state on a new server and send the command again. Any transaction has ended.
    Repeat,
    /// The command ended its transaction. Send it again to a new server, outside that transaction.
    RepeatOutside {
        /// The commit's sequence number, for causal reads; 0 if nothing was committed.
        seq: u64,
    },
    /// Replay the transaction (see [`TransactionLog::replay`] and [`TransactionLog::verify`]), then send the command in
    /// flight, if any.
    Replay,
    /// Reply OK with no affected rows; no lookup is needed. The transaction has ended.
    AnswerOk,
    /// Search the binlog, then call [`after_verdict`].
    LookUpOutcome(OutcomeLookup),
    /// Return the error to the command in flight, or else to the next one. The transaction ends and the session
    /// continues.
    Fail(Failure),
    /// Like `Fail`, then close the session. After a partial packet, close it at once.
    Close(Failure),
}

/// A binlog lookup, and the action for each verdict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OutcomeLookup {
    /// The kind of write to look up.
    pub(crate) subject: LookupKind,
    committed: Committed,
    /// The action if the write did not commit.
    if_not_committed: Box<Action>,
    /// The reason why the session must end after the reply, if any.
    fatal: Option<Failure>,
}

/// The action if the write committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Committed {
    /// Reply with the result from the verdict.
    Answer,
    /// Run the command again, outside the transaction that it committed.
    RepeatOutside,
    /// The client has part of the reply, and the rest is lost.
    ResultLost,
    /// A statement is durable although its transaction did not commit: it wrote a non-transactional table.
    Partially,
}

/// The step that follows a verdict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NextStep {
    /// Reply OK with this result.
    Answer {
        /// Affected rows.
        affected: u64,
        /// Last insert id.
        last_insert_id: u64,
        /// Whether the server generated that id.
        is_generated: bool,
        /// The commit's sequence number, for causal reads.
        seq: u64,
        /// If set, the next command gets this error and the session is closed.
        fatal: Option<Failure>,
    },
    /// Continue with this action, which is never [`Action::LookUpOutcome`].
    Do(Action),
}

/// Chooses the action when the server is lost.
pub(crate) fn action_on_loss(context: LossContext<'_>) -> Action {
    let LossContext {
        pinned, transaction, ..
    } = context;
    let action = match (pinned, transaction) {
        (Some(pin), _) => while_pinned(context, pin),
        (None, Some(log)) => in_transaction(context, log),
        (None, None) => outside_transaction(context),
    };
    match action {
        Action::LookUpOutcome(_) if context.progress == ReplyProgress::PartialPacket => {
            Action::Close(unknown("its reply was cut off"))
        }
        Action::Fail(failure) if context.progress == ReplyProgress::PartialPacket => Action::Close(failure),
        other => other,
    }
}

/// Chooses the step that follows a verdict.
pub(crate) fn after_verdict(lookup: OutcomeLookup, verdict: Verdict) -> NextStep {
    let OutcomeLookup {
        committed,
        if_not_committed,
        fatal,
        ..
    } = lookup;
    let failure = match (verdict, committed) {
        (Verdict::NotCommitted, _) => return NextStep::Do(*if_not_committed),
        (
            Verdict::Committed {
                affected,
                last_insert_id,
                is_generated,
                seq,
            },
            Committed::Answer,
        ) => {
            return NextStep::Answer {
                affected,
                last_insert_id,
                is_generated,
                seq,
                fatal,
            };
        }
        (Verdict::Committed { seq, .. } | Verdict::CommittedUnknownResult { seq, .. }, Committed::RepeatOutside) => {
            return NextStep::Do(Action::RepeatOutside { seq });
        }
        (Verdict::Committed { seq, .. } | Verdict::CommittedUnknownResult { seq, .. }, Committed::Partially) => {
            Failure::Unknown {
                why: format!("sequence number {seq} changed a table without transactions, the rest is rolled back"),
            }
        }
        (Verdict::Committed { seq, .. }, Committed::ResultLost) => Failure::ResultLost {
            seq,
            why: "the reply was cut off",
        },
        (Verdict::CommittedUnknownResult { seq, why }, _) => Failure::ResultLost { seq, why },
        (Verdict::Unprovable { why }, _) => Failure::Unknown { why },
    };
    NextStep::Do(give_up(failure, fatal.as_ref()))
}

/// Recovery of an unpinned session outside a transaction.
fn outside_transaction(context: LossContext<'_>) -> Action {
    let nothing_delivered = context.progress == ReplyProgress::Nothing;
    match context.in_flight {
        InFlight::Idle => Action::Reattach,
        InFlight::Repeatable | InFlight::ImplicitCommit if nothing_delivered => Action::Repeat,
        InFlight::Repeatable | InFlight::ImplicitCommit => Action::Fail(reply_truncated()),
        InFlight::Write {
            binlog_form: BinlogForm::None,
            ..
        }
        | InFlight::Other => Action::Fail(untraceable()),
        InFlight::Write {
            binlog_form,
            repeatable,
        } => {
            let if_not_committed = if nothing_delivered && repeatable {
                Action::Repeat
            } else {
                Action::Fail(reply_truncated())
            };
            resolve_write(context, binlog_form, if_not_committed, None)
        }
        // Nothing to commit or to roll back.
        InFlight::Commit | InFlight::Rollback => Action::AnswerOk,
        InFlight::Fetch => Action::Fail(Failure::Interrupted {
            why: "the cursor was lost with its server",
        }),
    }
}

/// Recovery of an unpinned session in a transaction.
fn in_transaction(context: LossContext<'_>, log: &TransactionLog) -> Action {
    let nothing_delivered = context.progress == ReplyProgress::Nothing;
    let replay_or_fail = || match log.replay() {
        Ok(_) => Action::Replay,
        Err(blocker) => Action::Fail(not_replayed(blocker)),
    };
    match context.in_flight {
        InFlight::Idle if log.is_empty() => Action::Reattach,
        InFlight::Idle => replay_or_fail(),
        InFlight::Repeatable if nothing_delivered => replay_or_fail(),
        InFlight::Repeatable => Action::Fail(retry_transaction("a result was cut off")),
        // The transaction is uncommitted, but a write to a non-transactional table may be in the binlog already.
        InFlight::Write {
            binlog_form: BinlogForm::Rows,
            repeatable,
        } => Action::LookUpOutcome(OutcomeLookup {
            subject: LookupKind::Statement {
                found_rows: context.found_rows,
            },
            committed: Committed::Partially,
            if_not_committed: Box::new(if nothing_delivered && repeatable {
                replay_or_fail()
            } else {
                Action::Fail(retry_transaction("a reply was cut off"))
            }),
            fatal: None,
        }),
        // DDL commits the preceding statements, and the lookup covers only the DDL itself.
        InFlight::Write {
            binlog_form: BinlogForm::Text,
            ..
        } if !log.wrote() => outside_transaction(context),
        InFlight::Write { .. } | InFlight::Other => Action::Fail(untraceable()),
        InFlight::ImplicitCommit if log.is_empty() => Action::Repeat,
        InFlight::ImplicitCommit if !log.wrote() => Action::RepeatOutside { seq: 0 },
        InFlight::ImplicitCommit => commit(log, Committed::RepeatOutside, replay_or_fail(), None),
        InFlight::Commit => commit(log, Committed::Answer, replay_or_fail(), None),
        InFlight::Rollback => Action::AnswerOk,
        InFlight::Fetch => Action::Fail(retry_transaction("the cursor was lost with its server")),
    }
}

/// Recovery of a pinned session: the command in flight is settled, and then the session ends.
fn while_pinned(context: LossContext<'_>, pin: &str) -> Action {
    let lost = Failure::StateLost { why: pin.to_owned() };
    let close = Action::Close(lost.clone());
    match (context.in_flight, context.transaction) {
        (
            InFlight::Write {
                binlog_form: BinlogForm::None,
                ..
            }
            | InFlight::Other,
            _,
        ) => Action::Close(untraceable()),
        (
            InFlight::Write {
                binlog_form: BinlogForm::Text,
                ..
            },
            Some(log),
        ) if log.wrote() => Action::Close(untraceable()),
        (
            InFlight::Write {
                binlog_form: BinlogForm::Rows,
                ..
            },
            Some(_),
        ) => close,
        (InFlight::Write { binlog_form, .. }, _) => resolve_write(context, binlog_form, close, Some(lost)),
        (InFlight::Commit | InFlight::ImplicitCommit, Some(log)) if log.wrote() => {
            commit(log, Committed::Answer, close, Some(lost))
        }
        (
            InFlight::Idle
            | InFlight::Repeatable
            | InFlight::ImplicitCommit
            | InFlight::Commit
            | InFlight::Rollback
            | InFlight::Fetch,
            _,
        ) => close,
    }
}

fn commit(log: &TransactionLog, committed: Committed, if_not_committed: Action, fatal: Option<Failure>) -> Action {
    if !log.wrote() {
        return Action::AnswerOk;
    }
    let untraceable = give_up(untraceable(), fatal.as_ref());
    if !log.wrote_marked() {
        return untraceable;
    }
    // If only unmarked statements changed rows, a missing marker proves nothing.
    let if_not_committed = if log.wrote_unmarked() {
        untraceable
    } else {
        if_not_committed
    };
    Action::LookUpOutcome(OutcomeLookup {
        subject: LookupKind::Transaction,
        committed,
        if_not_committed: Box::new(if_not_committed),
        fatal,
    })
}

fn resolve_write(
    context: LossContext<'_>,
    binlog_form: BinlogForm,
    if_not_committed: Action,
    fatal: Option<Failure>,
) -> Action {
    let subject = match binlog_form {
        BinlogForm::Text => LookupKind::Ddl,
        BinlogForm::Rows | BinlogForm::None => LookupKind::Statement {
            found_rows: context.found_rows,
        },
    };
    let committed = match context.progress {
        ReplyProgress::Nothing => Committed::Answer,
        ReplyProgress::Packets | ReplyProgress::PartialPacket => Committed::ResultLost,
    };
    Action::LookUpOutcome(OutcomeLookup {
        subject,
        committed,
        if_not_committed: Box::new(if_not_committed),
        fatal,
    })
}

/// Returns the error, and also closes the session if it has lost state.
fn give_up(failure: Failure, fatal: Option<&Failure>) -> Action {
    if fatal.is_some() {
        Action::Close(failure)
    } else {
        Action::Fail(failure)
    }
}

const fn reply_truncated() -> Failure {
    Failure::Interrupted {
        why: "its server was lost before the reply was complete",
    }
}

fn untraceable() -> Failure {
    unknown("its server was lost, and a statement of this kind leaves no trace that could be found")
}

fn unknown(why: &str) -> Failure {
    Failure::Unknown { why: why.to_owned() }
}

fn retry_transaction(why: &str) -> Failure {
    Failure::Retry { why: why.to_owned() }
}

fn not_replayed(blocker: ReplayBlocker) -> Failure {
    Failure::Retry {
        why: format!("the primary was lost and the transaction cannot be replayed: {blocker}"),
    }
}

#[cfg(test)]
#[path = "plan_test.rs"]
mod tests;
