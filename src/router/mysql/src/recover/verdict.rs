//! The request and response types for looking up an interrupted write in the binlog: did it commit, and with which
//! result?

use quorate_api::binlog::Key;
use quorate_model::Epoch;

use super::marker::{Marker, TargetTable};

/// The kind of write to look up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LookupKind {
    /// A statement whose result is also needed, as in autocommit mode.
    Statement {
        /// Whether the session has `CLIENT_FOUND_ROWS`. It then counts matched rows, which the binlog does not record.
        found_rows: bool,
    },
    /// A transaction's COMMIT, which any of its marked statements proves.
    Transaction,
    /// DDL, which is logged as text instead of rows.
    Ddl,
}

/// A request for the outcome of one interrupted write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OutcomeQuery {
    /// The key from which the session's marker is derived.
    pub(crate) key: Key,
    /// The highest GTID sequence number that the router had seen, from any session, when it sent the statement.
    pub(crate) after: u64,
    /// The kind of write.
    pub(crate) kind: LookupKind,
    /// The statement's table, from [`TargetTable::of`]. For a transaction or an unavailable text it is [`TargetTable::ANY`], and
    /// a trigger on any table may then make the outcome unprovable.
    pub(crate) target: TargetTable,
    /// The epoch in which it was sent.
    pub(crate) epoch: Epoch,
    /// The server thread id of its connection. Within the same epoch, no verdict is final until that thread is gone.
    pub(crate) thread: u32,
}

impl OutcomeQuery {
    /// Whether the client counts matched rows instead of changed rows.
    pub(crate) const fn counts_matched_rows(&self) -> bool {
        matches!(self.kind, LookupKind::Statement { found_rows: true })
    }

    /// The marker that the statement starts with.
    pub(crate) fn marker(&self) -> Marker {
        Marker::of(self.key)
    }
}

/// The outcome of a write, according to the binlog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Committed and durable, with this result.
    Committed {
        /// As the server would have reported it.
        affected: u64,
        /// As the server would have reported it.
        last_insert_id: u64,
        /// Whether the server is known to have generated that id, in which case `LAST_INSERT_ID()` returns it too.
        is_generated: bool,
        /// Its sequence number.
        seq: u64,
    },
    /// Committed and durable, but the result cannot be reconstructed from the binlog.
    CommittedUnknownResult {
        /// Its sequence number.
        seq: u64,
        /// Why the result cannot be reconstructed.
        why: &'static str,
    },
    /// The write did not commit, or changed nothing, and it cannot commit later.
    NotCommitted,
    /// The outcome cannot be proven.
    Unprovable {
        /// The reason.
        why: String,
    },
}
