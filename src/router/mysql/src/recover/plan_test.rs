//! Checks the recovery action for each interrupted command, and that no write runs twice.

use super::*;
use crate::recover::transaction::{CompletedCommand, TRANSACTION_BYTES};

const ROWS: InFlight = InFlight::Write {
    binlog_form: BinlogForm::Rows,
    repeatable: true,
};
const LOCAL_FILE: InFlight = InFlight::Write {
    binlog_form: BinlogForm::Rows,
    repeatable: false,
};
const TEXT: InFlight = InFlight::Write {
    binlog_form: BinlogForm::Text,
    repeatable: true,
};
const UNMARKED: InFlight = InFlight::Write {
    binlog_form: BinlogForm::None,
    repeatable: true,
};
const ALL: [InFlight; 11] = [
    InFlight::Idle,
    InFlight::Repeatable,
    ROWS,
    LOCAL_FILE,
    TEXT,
    UNMARKED,
    InFlight::ImplicitCommit,
    InFlight::Commit,
    InFlight::Rollback,
    InFlight::Fetch,
    InFlight::Other,
];

fn context<'a>(in_flight: InFlight, transaction: Option<&'a TransactionLog>) -> LossContext<'a> {
    LossContext {
        in_flight,
        progress: ReplyProgress::Nothing,
        transaction,
        pinned: None,
        found_rows: false,
    }
}

/// A transaction with BEGIN and one statement for each of these.
fn log(writes: &[Option<BinlogForm>]) -> TransactionLog {
    let mut log = TransactionLog::new(TRANSACTION_BYTES);
    let mut completed = |write, begins| {
        log.completed(CompletedCommand {
            command: b"\x03x",
            last_insert_id: 0,
            previous_insert_id: 0,
            uses_variables: false,
            reply: Some(1),
            write,
            begins,
            committed: false,
            open: true,
        });
    };
    completed(None, true);
    writes.iter().for_each(|write| completed(*write, false));
    log
}

/// Describes the action, and the step after each verdict.
fn describe(context: LossContext<'_>) -> String {
    let action = |action: &Action| match action {
        Action::Fail(Failure::Retry { .. }) => "restart".to_owned(),
        Action::Fail(Failure::Interrupted { .. }) => "interrupted".to_owned(),
        Action::Fail(Failure::Unknown { .. }) => "unknown".to_owned(),
        Action::Fail(Failure::ResultLost { .. }) => "result lost".to_owned(),
        Action::Close(Failure::StateLost { .. }) => "close".to_owned(),
        Action::Close(Failure::Unknown { .. }) => "close, unknown".to_owned(),
        Action::Close(_) => "close, with an error".to_owned(),
        other => format!("{other:?}").to_lowercase(),
    };
    let Action::LookUpOutcome(then) = action_on_loss(context) else {
        return action(&action_on_loss(context));
    };
    let next = |verdict| match after_verdict(then.clone(), verdict) {
        NextStep::Answer { fatal: None, .. } => "ok".to_owned(),
        NextStep::Answer { fatal: Some(_), .. } => "ok, then close".to_owned(),
        NextStep::Do(next) => action(&next),
    };
    let committed = Verdict::Committed {
        affected: 1,
        last_insert_id: 0,
        is_generated: false,
        seq: 5,
    };
    let why = "proof".to_owned();
    format!(
        "? {} / {} / {}",
        next(committed),
        next(Verdict::NotCommitted),
        next(Verdict::Unprovable { why })
    )
}

/// A single statement outside a transaction.
#[test]
fn a_statement_by_itself_is_repeated_only_if_it_has_not_happened() {
    let mut partly = context(InFlight::Repeatable, None);
    assert_eq!(describe(partly), "repeat");
    partly.progress = ReplyProgress::Packets;
    assert_eq!(describe(partly), "interrupted");
    partly.progress = ReplyProgress::PartialPacket;
    assert_eq!(describe(partly), "close, with an error");
    for (in_flight, expected) in [
        (InFlight::Idle, "reattach"),
        (ROWS, "? ok / repeat / unknown"),
        (LOCAL_FILE, "? ok / interrupted / unknown"),
        (TEXT, "? ok / repeat / unknown"),
        (UNMARKED, "unknown"),
        (InFlight::Commit, "answerok"),
        (InFlight::Rollback, "answerok"),
        (InFlight::Fetch, "interrupted"),
        (InFlight::Other, "unknown"),
    ] {
        assert_eq!(describe(context(in_flight, None)), expected, "{in_flight:?}");
    }
    let mut returning = context(ROWS, None);
    returning.progress = ReplyProgress::Packets;
    assert_eq!(describe(returning), "? result lost / interrupted / unknown");
    returning.progress = ReplyProgress::PartialPacket;
    assert_eq!(describe(returning), "close, unknown");
}

/// A transaction: before the first write, after writes, during COMMIT and ROLLBACK, and with DDL.
#[test]
fn a_transaction_is_replayed_and_its_commit_resolved() {
    let (fresh, wrote) = (log(&[]), log(&[Some(BinlogForm::Rows)]));
    for (in_flight, before, later) in [
        (InFlight::Idle, "replay", "replay"),
        (InFlight::Repeatable, "replay", "replay"),
        (ROWS, "? unknown / replay / unknown", "? unknown / replay / unknown"),
        (
            LOCAL_FILE,
            "? unknown / restart / unknown",
            "? unknown / restart / unknown",
        ),
        (TEXT, "? ok / repeat / unknown", "unknown"),
        (UNMARKED, "unknown", "unknown"),
        (
            InFlight::ImplicitCommit,
            "repeatoutside { seq: 0 }",
            "? repeatoutside { seq: 5 } / replay / unknown",
        ),
        (InFlight::Commit, "answerok", "? ok / replay / unknown"),
        (InFlight::Rollback, "answerok", "answerok"),
        (InFlight::Fetch, "restart", "restart"),
        (InFlight::Other, "unknown", "unknown"),
    ] {
        assert_eq!(describe(context(in_flight, Some(&fresh))), before, "{in_flight:?}");
        assert_eq!(describe(context(in_flight, Some(&wrote))), later, "{in_flight:?}");
    }
    // After an implicit commit the log is empty, with autocommit off, and there is nothing to bring back.
    let empty = TransactionLog::new(TRANSACTION_BYTES);
    assert_eq!(describe(context(InFlight::Idle, Some(&empty))), "reattach");
    assert_eq!(describe(context(InFlight::Commit, Some(&empty))), "answerok");
    assert_eq!(describe(context(InFlight::ImplicitCommit, Some(&empty))), "repeat");
}

#[test]
fn a_commit_is_only_denied_if_all_its_rows_could_be_found() {
    let both = log(&[Some(BinlogForm::Rows), Some(BinlogForm::None)]);
    assert_eq!(
        describe(context(InFlight::Commit, Some(&both))),
        "? ok / unknown / unknown"
    );
    let called = log(&[None, Some(BinlogForm::None)]);
    assert_eq!(describe(context(InFlight::Commit, Some(&called))), "unknown");
    assert_eq!(describe(context(InFlight::Commit, Some(&log(&[None])))), "answerok");
}

#[test]
fn an_unreplayable_transaction_is_restarted_by_the_client() {
    let mut long = log(&[Some(BinlogForm::Rows)]);
    long.mark_unreplayable(ReplayBlocker::TooLong { bytes_max: 1 });
    for (in_flight, expected) in [
        (InFlight::Idle, "restart"),
        (InFlight::Repeatable, "restart"),
        (ROWS, "? unknown / restart / unknown"),
        (InFlight::Commit, "? ok / restart / unknown"),
        (InFlight::Rollback, "answerok"),
    ] {
        assert_eq!(describe(context(in_flight, Some(&long))), expected, "{in_flight:?}");
    }
}

/// A lost user lock is always reported, and the command in flight is still resolved.
#[test]
fn lost_state_ends_the_session_after_the_command_in_flight() {
    let wrote = log(&[Some(BinlogForm::Rows)]);
    for (in_flight, alone, within) in [
        (InFlight::Idle, "close", "close"),
        (InFlight::Repeatable, "close", "close"),
        (ROWS, "? ok, then close / close / close, unknown", "close"),
        (TEXT, "? ok, then close / close / close, unknown", "close, unknown"),
        (UNMARKED, "close, unknown", "close, unknown"),
        (
            InFlight::ImplicitCommit,
            "close",
            "? ok, then close / close / close, unknown",
        ),
        (InFlight::Commit, "close", "? ok, then close / close / close, unknown"),
        (InFlight::Rollback, "close", "close"),
        (InFlight::Other, "close, unknown", "close, unknown"),
    ] {
        let mut context = context(in_flight, None);
        context.pinned = Some("user lock");
        assert_eq!(describe(context), alone, "{in_flight:?}");
        context.transaction = Some(&wrote);
        assert_eq!(describe(context), within, "{in_flight:?}");
    }
}

/// The invariant, over all combinations: a command that may have taken effect is never resent without a verdict, and is
/// confirmed without one only if it had nothing to do.
#[test]
fn never_twice_and_never_a_wrong_ok() {
    let mut logs = vec![None, Some(TransactionLog::new(TRANSACTION_BYTES))];
    let marks = [
        None,
        Some(BinlogForm::Rows),
        Some(BinlogForm::Text),
        Some(BinlogForm::None),
    ];
    for first in marks {
        for second in marks {
            logs.push(Some(log(&[first, second])));
            let mut unreplayable = log(&[first, second]);
            unreplayable.mark_unreplayable(ReplayBlocker::PartCommitted);
            logs.push(Some(unreplayable));
        }
    }
    for in_flight in ALL {
        for transaction in &logs {
            for pinned in [None, Some("user lock")] {
                for progress in [
                    ReplyProgress::Nothing,
                    ReplyProgress::Packets,
                    ReplyProgress::PartialPacket,
                ] {
                    let context = LossContext {
                        in_flight,
                        progress,
                        transaction: transaction.as_ref(),
                        pinned,
                        found_rows: true,
                    };
                    // Replies of one packet, or of none, have no parts.
                    let has_parts = !matches!(
                        in_flight,
                        InFlight::Idle | InFlight::ImplicitCommit | InFlight::Commit | InFlight::Rollback
                    );
                    if has_parts || progress == ReplyProgress::Nothing {
                        check(context);
                    }
                }
            }
        }
    }
}

fn check(context: LossContext<'_>) {
    let wrote = context.transaction.is_some_and(TransactionLog::wrote);
    let may_have_happened = match context.in_flight {
        InFlight::Write { .. } | InFlight::Other => true,
        InFlight::Commit | InFlight::ImplicitCommit => wrote,
        InFlight::Idle | InFlight::Repeatable | InFlight::Rollback | InFlight::Fetch => false,
    };
    let action = action_on_loss(context);
    let again = |action: &Action| matches!(action, Action::Repeat | Action::Replay | Action::RepeatOutside { .. });
    assert!(
        !(may_have_happened && (again(&action) || action == Action::AnswerOk)),
        "{context:?}: {action:?}"
    );
    assert!(!(context.pinned.is_some() && again(&action)), "{context:?}: {action:?}");
    assert!(
        !(context.progress != ReplyProgress::Nothing && again(&action)),
        "{context:?}: {action:?}"
    );
    let may_go_on = context.pinned.is_none() && context.progress != ReplyProgress::PartialPacket;
    assert!(
        may_go_on || matches!(action, Action::Close(_) | Action::LookUpOutcome(_)),
        "{context:?}: {action:?}"
    );
    if let Action::Replay = action {
        assert!(context.transaction.is_some_and(|log| log.replay().is_ok()));
    }
    if let Action::LookUpOutcome(then) = action {
        check_verdicts(context, &then, may_go_on);
    }
}

fn check_verdicts(context: LossContext<'_>, then: &OutcomeLookup, may_go_on: bool) {
    let again = |action: &Action| matches!(action, Action::Repeat | Action::Replay);
    assert!(context.progress != ReplyProgress::PartialPacket, "{context:?}");
    for verdict in [
        Verdict::CommittedUnknownResult { seq: 1, why: "" },
        Verdict::Unprovable { why: String::new() },
    ] {
        let committed = matches!(verdict, Verdict::CommittedUnknownResult { .. });
        let next = after_verdict(then.clone(), verdict);
        if committed && may_go_on && context.in_flight == InFlight::ImplicitCommit {
            assert_eq!(
                next,
                NextStep::Do(Action::RepeatOutside { seq: 1 }),
                "its result is that of what comes next"
            );
            continue;
        }
        assert!(
            may_go_on || matches!(next, NextStep::Do(Action::Close(_))),
            "{context:?}: {next:?}"
        );
        let NextStep::Do(Action::Fail(failure) | Action::Close(failure)) = next else {
            panic!("{context:?} claims what is not known");
        };
        assert!(
            matches!(failure, Failure::Unknown { .. } | Failure::ResultLost { .. }),
            "{context:?}: {failure}"
        );
    }
    let denied = after_verdict(then.clone(), Verdict::NotCommitted);
    assert!(
        !matches!(denied, NextStep::Answer { .. }),
        "{context:?} confirms what is not there"
    );
    if let NextStep::Do(next) = denied {
        assert!(
            !matches!(next, Action::LookUpOutcome(_) | Action::AnswerOk),
            "{context:?}: {next:?}"
        );
        assert!(may_go_on || matches!(next, Action::Close(_)), "{context:?}: {next:?}");
        let sound = context.pinned.is_none() && context.progress == ReplyProgress::Nothing;
        assert!(sound || !again(&next), "{context:?}: {next:?}");
    }
    let confirmed = after_verdict(
        then.clone(),
        Verdict::Committed {
            affected: 0,
            last_insert_id: 0,
            is_generated: false,
            seq: 1,
        },
    );
    assert!(
        !matches!(&confirmed, NextStep::Do(next) if again(next)),
        "{context:?} does it twice"
    );
}

#[test]
fn errors_name_the_next_step() {
    let retry = Failure::Retry { why: "x".to_owned() };
    assert_eq!(retry.code(), (1213, "40001"));
    assert!(retry.to_string().ends_with("try restarting transaction"));
    let unknown = Failure::Unknown { why: "x".to_owned() };
    // Not SQLSTATE class 40, so that no framework retries it automatically.
    assert_eq!(unknown.code(), (1180, "08007"));
}
