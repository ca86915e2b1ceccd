//! The log of an open transaction, from which it can be replayed on another server.
//!
//! Inputs: each completed command and the checksum of its reply. Rule: a transaction cannot be replayed if it is too
//! long, partly committed or unrepeatable. Invariant: a replay continues only if every reply has the checksum that the
//! client saw, so the client cannot observe a difference, even with `NOW()` or `RAND()`. Otherwise the client gets a
//! retryable error.

use std::fmt;

use bytes::Bytes;

use super::failure::Failure;
use super::marker::BinlogForm;
use super::words::Words;

/// The default limit on one transaction's log, in bytes.
pub(crate) const TRANSACTION_BYTES: usize = 1024 * 1024;

/// The bytes charged for a logged statement in addition to its text.
const STATEMENT_OVERHEAD: usize = 64;

/// The longest command that `may_contain_id` searches. Longer ones are assumed to contain the id.
const SEARCHED_MAX: usize = 4096;

/// One transaction's statements, in order. Also an empty one, while `autocommit` is off and nothing was sent yet.
#[derive(Debug)]
pub(crate) struct TransactionLog {
    bytes_max: usize,
    bytes: usize,
    statements: Vec<LoggedCommand>,
    blocker: Option<ReplayBlocker>,
    wrote_marked: bool,
    wrote_unmarked: bool,
    used_variables: bool,
    last_insert_id: u64,
}

/// One statement with its complete reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LoggedCommand {
    /// The command's payload as the client sent it, with the router's own statement ids.
    pub(crate) command: Bytes,
    /// The checksum of its reply; `None` for commands without one, such as `COM_STMT_SEND_LONG_DATA`.
    pub(crate) reply: Option<u128>,
    /// The id of the row that it inserted, or 0.
    pub(crate) last_insert_id: u64,
}

/// A command whose reply is complete.
#[derive(Debug, Clone, Copy)]
pub(crate) struct CompletedCommand<'a> {
    /// As in [`LoggedCommand::command`].
    pub(crate) command: &'a [u8],
    /// As in [`LoggedCommand::reply`].
    pub(crate) reply: Option<u128>,
    /// As in [`LoggedCommand::last_insert_id`].
    pub(crate) last_insert_id: u64,
    /// The value of `LAST_INSERT_ID()` before the command.
    pub(crate) previous_insert_id: u64,
    /// How it appears in the binlog, if it may write.
    pub(crate) write: Option<BinlogForm>,
    /// Whether its text may refer to user variables.
    pub(crate) uses_variables: bool,
    /// Whether it begins a transaction, and ends one that was open.
    pub(crate) begins: bool,
    /// Whether its reply carried a GTID, which means that something was committed.
    pub(crate) committed: bool,
    /// Whether the server reports an open transaction afterwards.
    pub(crate) open: bool,
}

/// Why a transaction cannot be replayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReplayBlocker {
    /// It exceeds the log's size limit.
    TooLong {
        /// The limit.
        bytes_max: usize,
    },
    /// Part of it is already committed, by a non-transactional table or a procedure with its own COMMIT.
    PartCommitted,
    /// It contains something that cannot be executed twice.
    Unrepeatable(&'static str),
}

impl TransactionLog {
    /// An empty log that keeps at most `bytes_max` bytes.
    pub(crate) const fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            bytes: 0,
            statements: Vec::new(),
            blocker: None,
            wrote_marked: false,
            wrote_unmarked: false,
            used_variables: false,
            last_insert_id: 0,
        }
    }

    /// Records a completed command. Commands outside a transaction leave the log empty.
    pub(crate) fn completed(&mut self, done: CompletedCommand<'_>) {
        if done.begins || !done.open {
            self.reset();
        } else if done.committed {
            self.mark_unreplayable(ReplayBlocker::PartCommitted);
        }
        if !done.open {
            return;
        }
        if self.is_empty() {
            self.last_insert_id = done.previous_insert_id;
        }
        match done.write {
            Some(BinlogForm::Rows) => self.wrote_marked = true,
            Some(BinlogForm::Text | BinlogForm::None) => self.wrote_unmarked = true,
            None => {}
        }
        self.used_variables |= done.uses_variables && done.write.is_some();
        self.keep(done);
    }

    /// Sets the insert id of the last statement, whose reply did not contain it.
    pub(crate) fn set_last_insert_id(&mut self, id: u64) {
        if let Some(last) = self.statements.last_mut() {
            last.last_insert_id = id;
        }
    }

    /// Marks the transaction as not replayable and frees its statements. The first reason is kept.
    pub(crate) fn mark_unreplayable(&mut self, blocker: ReplayBlocker) {
        self.blocker.get_or_insert(blocker);
        self.statements = Vec::new();
        self.bytes = 0;
    }

    /// The transaction has ended.
    pub(crate) fn reset(&mut self) {
        *self = Self::new(self.bytes_max);
    }

    /// Records a change of a session setting, or of a user variable if `variable` is set. A replay starts with the
    /// current values, so an earlier write could silently produce different rows.
    pub(crate) fn settings_changed(&mut self, variable: bool) {
        if self.wrote() && (!variable || self.used_variables) {
            self.mark_unreplayable(ReplayBlocker::Unrepeatable("a write before a change of the settings"));
        }
    }

    /// The statements to replay before the command in flight.
    ///
    /// # Errors
    /// The reason why the transaction cannot be replayed.
    pub(crate) fn replay(&self) -> Result<&[LoggedCommand], ReplayBlocker> {
        self.blocker.map_or(Ok(&self.statements), Err)
    }

    /// The value of `LAST_INSERT_ID()` before the first statement.
    pub(crate) const fn last_insert_id(&self) -> u64 {
        self.last_insert_id
    }

    /// Checks a replayed statement's reply against the original checksum.
    ///
    /// # Errors
    /// The client's error if they differ.
    pub(crate) fn verify(&self, index: usize, reply: u128) -> Result<(), Failure> {
        match self.statements.get(index).map(|logged| logged.reply) {
            Some(Some(seen)) if seen == reply => Ok(()),
            Some(None) => Ok(()),
            Some(Some(_)) | None => Err(Failure::Retry {
                why: format!(
                    "statement {} of the transaction returned a different result on the new primary",
                    index.saturating_add(1)
                ),
            }),
        }
    }

    /// Records that a statement logged as a read may have written without a marker.
    pub(crate) const fn may_have_written(&mut self) {
        self.wrote_unmarked = true;
    }

    /// Whether anything in it may have written.
    pub(crate) const fn wrote(&self) -> bool {
        self.wrote_marked || self.wrote_unmarked
    }

    /// Whether its rows can be found in the binlog if it was committed.
    pub(crate) const fn wrote_marked(&self) -> bool {
        self.wrote_marked
    }

    /// Whether it may have rows in the binlog without the marker.
    pub(crate) const fn wrote_unmarked(&self) -> bool {
        self.wrote_unmarked
    }

    /// Whether nothing was sent in it yet.
    pub(crate) const fn is_empty(&self) -> bool {
        self.statements.is_empty() && self.blocker.is_none()
    }

    fn keep(&mut self, done: CompletedCommand<'_>) {
        if self.blocker.is_some() {
            return;
        }
        let cost = done.command.len().saturating_add(STATEMENT_OVERHEAD);
        self.bytes = self.bytes.saturating_add(cost);
        if self.bytes > self.bytes_max {
            let bytes_max = self.bytes_max;
            return self.mark_unreplayable(ReplayBlocker::TooLong { bytes_max });
        }
        self.statements.push(LoggedCommand {
            command: Bytes::copy_from_slice(done.command),
            reply: done.reply,
            last_insert_id: done.last_insert_id,
        });
    }
}

/// Whether a statement is an INSERT or REPLACE, which may generate ids.
pub(crate) fn is_insert(sql: &[u8]) -> bool {
    let verb = Words::of(sql).next();
    verb.is_some_and(|verb| verb.is("INSERT") || verb.is("REPLACE"))
}

/// Whether a command may contain `id`, as text or as a parameter. If so, the client may have supplied that id itself.
pub(crate) fn may_contain_id(command: &[u8], id: u64) -> bool {
    let digits = id.to_string();
    let bytes = id.to_le_bytes();
    // Clients send integers in four bytes or in eight.
    let bytes = bytes
        .get(..if id > u64::from(u32::MAX) { 8 } else { 4 })
        .unwrap_or(&bytes);
    let has = |piece: &[u8]| command.windows(piece.len()).any(|window| window == piece);
    // A negative id is reported as a very large one.
    let is_negative = id > i64::MAX.cast_unsigned();
    is_negative || command.len() > SEARCHED_MAX || has(digits.as_bytes()) || has(bytes)
}

impl fmt::Display for ReplayBlocker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong { bytes_max } => write!(f, "it is longer than the {bytes_max} bytes that are kept"),
            Self::PartCommitted => f.write_str("a part of it was committed implicitly"),
            Self::Unrepeatable(what) => write!(f, "{what} cannot be repeated"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const READ: CompletedCommand<'static> = CompletedCommand {
        command: b"\x03SELECT NOW()",
        reply: Some(7),
        last_insert_id: 0,
        previous_insert_id: 0,
        write: None,
        uses_variables: false,
        begins: false,
        committed: false,
        open: true,
    };
    const BEGIN: CompletedCommand<'static> = CompletedCommand {
        command: b"\x03BEGIN",
        begins: true,
        ..READ
    };
    const WRITE: CompletedCommand<'static> = CompletedCommand {
        command: b"\x03UPDATE t SET v = 1",
        write: Some(BinlogForm::Rows),
        ..READ
    };

    fn log(completed: &[CompletedCommand<'_>]) -> TransactionLog {
        let mut log = TransactionLog::new(TRANSACTION_BYTES);
        completed.iter().for_each(|done| log.completed(*done));
        log
    }

    fn commands(log: &TransactionLog) -> Vec<&[u8]> {
        log.replay().unwrap().iter().map(|logged| &logged.command[..]).collect()
    }

    /// Differences in `NOW()`, `RAND()`, `UUID()` and `@@server_id` are detected by their results.
    #[test]
    fn a_replay_goes_on_only_with_the_same_results() {
        let log = log(&[BEGIN, READ, WRITE]);
        assert_eq!(commands(&log), [BEGIN.command, READ.command, WRITE.command]);
        assert_eq!(log.verify(1, 7), Ok(()));
        let failure = log.verify(1, 8).unwrap_err();
        assert_eq!(failure.code(), (1213, "40001"));
        assert!(failure.to_string().contains("statement 2"), "{failure}");
        assert!(log.verify(3, 7).is_err());
    }

    #[test]
    fn the_last_id_before_a_transaction_is_kept() {
        let at = |previous_insert_id, done| CompletedCommand {
            previous_insert_id,
            ..done
        };
        let log = log(&[at(5, BEGIN), at(5, WRITE), at(9, WRITE)]);
        assert_eq!(log.last_insert_id(), 5);
    }

    #[test]
    fn commands_without_a_reply_are_kept_and_not_compared() {
        let piece = CompletedCommand { reply: None, ..READ };
        let log = log(&[BEGIN, piece]);
        assert_eq!(log.verify(1, 0), Ok(()));
    }

    /// COMMIT, ROLLBACK and implicit commits clear the log.
    #[test]
    fn the_end_of_a_transaction_empties_the_log() {
        let end = CompletedCommand {
            committed: true,
            open: false,
            ..READ
        };
        let ended = log(&[BEGIN, WRITE, end]);
        assert!(ended.is_empty() && !ended.wrote());
        // BEGIN within a transaction commits it and begins another.
        let again = CompletedCommand {
            committed: true,
            ..BEGIN
        };
        let second = log(&[BEGIN, WRITE, again]);
        assert_eq!(commands(&second), [BEGIN.command]);
        assert!(!second.wrote());
        // Without BEGIN, while autocommit is off.
        assert_eq!(commands(&log(&[WRITE])), [WRITE.command]);
    }

    #[test]
    fn a_part_that_is_committed_by_itself_forbids_a_replay() {
        let apart = CompletedCommand {
            committed: true,
            ..WRITE
        };
        assert_eq!(log(&[BEGIN, apart]).replay(), Err(ReplayBlocker::PartCommitted));
        let mut unreplayable = log(&[BEGIN, apart, WRITE]);
        unreplayable.mark_unreplayable(ReplayBlocker::Unrepeatable("LOAD DATA LOCAL"));
        assert_eq!(unreplayable.replay(), Err(ReplayBlocker::PartCommitted));
        assert!(unreplayable.wrote() && !unreplayable.is_empty());
    }

    #[test]
    fn an_id_is_found_in_a_command() {
        assert!(may_contain_id(b"\x03INSERT INTO t VALUES (500, 'x')", 500));
        assert!(!may_contain_id(b"\x03INSERT INTO t VALUES (NULL, 'x')", 500));
        let execute = |value: &[u8]| [b"\x17\x01\0\0\0\0\x01\0\0\0\0\x01\x08\0", value].concat();
        assert!(may_contain_id(&execute(&500_u32.to_le_bytes()), 500));
        assert!(may_contain_id(&execute(&(1_u64 << 40).to_le_bytes()), 1 << 40));
        assert!(!may_contain_id(&execute(&501_u64.to_le_bytes()), 500));
    }

    /// `SET time_zone` after an insert of a TIMESTAMP, `USE` after one without a schema.
    #[test]
    fn a_write_under_other_settings_forbids_a_replay() {
        let changed = |completed: &[CompletedCommand<'_>], variable| {
            let mut log = log(completed);
            log.settings_changed(variable);
            log.replay().is_err()
        };
        let with_variables = CompletedCommand {
            uses_variables: true,
            ..WRITE
        };
        assert!(
            !changed(&[BEGIN, READ], false),
            "a changed read is detected by its result"
        );
        assert!(changed(&[BEGIN, WRITE], false) && !changed(&[BEGIN, WRITE], true));
        assert!(changed(&[BEGIN, with_variables], true));
    }

    #[test]
    fn no_more_is_kept_than_allowed() {
        let mut log = TransactionLog::new(200);
        log.completed(BEGIN);
        log.completed(WRITE);
        assert!(log.replay().is_ok());
        log.completed(WRITE);
        assert_eq!(log.replay(), Err(ReplayBlocker::TooLong { bytes_max: 200 }));
        assert_eq!((log.statements.capacity(), log.bytes), (0, 0));
        assert!(log.wrote_marked(), "its COMMIT can still be resolved");
        log.reset();
        assert!(log.is_empty() && log.bytes_max == 200);
    }
}
