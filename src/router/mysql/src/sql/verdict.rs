//! The result types of the statement classifier.

use super::hint::Hint;

/// A statement's class, the reason for it, and further facts that routing and recovery need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Classification<'a> {
    /// Where it may run and what kind of statement it is.
    pub(crate) class: Class<'a>,
    /// One short reason for the class, for `EXPLAIN ROUTE`.
    pub(crate) why: &'static str,
    /// The statement's effects and dependencies other than tables.
    pub(crate) facts: Facts,
    /// Whether it can observe tables, or synchronise with a session that changed them. False for `SELECT 1`.
    pub(crate) accesses_data: bool,
    /// The first comment, when it is a routing hint.
    pub(crate) hint: Option<Hint<'a>>,
    /// The hash of the statement's digest; [`super::digest::text`] gives the readable form.
    pub(crate) digest: u64,
}

/// The kinds of statement that the router tells apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Class<'a> {
    /// May run on a replica.
    Read,
    /// A read that must run on the primary. [`Facts::MAY_WRITE`] is set if running it twice could write twice.
    ReadPrimary,
    /// Must run where the previous statement ran (`FOUND_ROWS()`, `SHOW WARNINGS`).
    ReadOnPreviousServer,
    /// Changes data, schema, accounts or the server.
    Write(WriteKind),
    /// `BEGIN`, `START TRANSACTION`.
    Begin(Begin),
    /// `COMMIT`.
    Commit(Completion),
    /// `ROLLBACK`, but not to a savepoint.
    Rollback(Completion),
    /// `SAVEPOINT`, `ROLLBACK TO`, `RELEASE SAVEPOINT`.
    Savepoint(SavepointAction),
    /// Session state only: `SET` of session or user variables, `SET NAMES`, `SET ROLE`. [`super::set::effects`] lists it.
    Session,
    /// `USE name`, the name without its quotes (a doubled backtick inside stays doubled).
    Use(&'a [u8]),
    /// `SET` with at least one `GLOBAL` part. It runs only on the primary and is never repeated on replicas. Its
    /// session parts are in [`super::set::effects`].
    SetGlobal,
    /// `SET PASSWORD`, `SET DEFAULT ROLE`: changes accounts.
    SetPassword,
    /// `SET TRANSACTION …` without `SESSION` or `GLOBAL`: for the next transaction alone.
    SetNextTransaction,
    /// `PREPARE name FROM …`.
    TextPrepare {
        /// The statement's name, without quotes.
        name: &'a [u8],
        /// The literal as written, quotes included; none for `FROM @v` or an expression.
        literal: Option<&'a [u8]>,
    },
    /// `EXECUTE name …`.
    TextExecute {
        /// The statement's name, without quotes.
        name: &'a [u8],
    },
    /// `DEALLOCATE PREPARE name`, `DROP PREPARE name`.
    TextDeallocate {
        /// The statement's name, without quotes.
        name: &'a [u8],
    },
    /// `LOCK TABLES`, `FLUSH TABLES … WITH READ LOCK`, `BACKUP LOCK`/`STAGE`: this connection now holds locks.
    LockTables,
    /// `UNLOCK TABLES`, `BACKUP UNLOCK`.
    UnlockTables,
    /// `XA …`.
    Xa(Xa),
    /// `KILL …`, by the router's ids.
    Kill(Kill<'a>),
    /// `EXPLAIN ROUTE <sql>`: answered by the router; the text after `ROUTE`.
    ExplainRoute(&'a [u8]),
    /// `SHOW QUORATE …`: answered by the router.
    ShowQuorate(ShowQuorate),
    /// Exactly `SELECT CONNECTION_ID()`: answered by the router with its own id.
    ConnectionId {
        /// The name of the column as the server would give it: the alias, or the expression as written.
        column: &'a [u8],
    },
    /// Several statements in one text.
    Multi,
    /// Not understood, so it runs on the primary.
    Unknown,
}

/// The kinds of write, by how far their outcome can be determined after a failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum WriteKind {
    /// `INSERT`, `UPDATE`, `DELETE` or `REPLACE` without a result set. A marker in the binlog shows whether it
    /// committed.
    Dml(Verb),
    /// The same with `RETURNING` or under `ANALYZE`. Whether it committed can be determined, but its result set is
    /// lost.
    DmlReturning(Verb),
    /// `LOAD DATA`, `LOAD XML`.
    Load {
        /// `LOCAL`: the client sends the file.
        local: bool,
    },
    /// Schema, accounts, table maintenance: commits implicitly.
    Ddl,
    /// `CALL`, compound statements, `EXECUTE IMMEDIATE`: may do anything.
    Call,
    /// Everything else that only the primary may run (`FLUSH`, `RESET`, `SHUTDOWN`, …).
    Other,
}

/// The verb of a data change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verb {
    /// `INSERT`.
    Insert,
    /// `UPDATE`.
    Update,
    /// `DELETE`.
    Delete,
    /// `REPLACE`.
    Replace,
}

/// The characteristics that a transaction is started with.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Begin {
    /// `READ ONLY` (true), `READ WRITE` (false) or unspecified.
    pub(crate) read_only: Option<bool>,
    /// `WITH CONSISTENT SNAPSHOT`.
    pub(crate) snapshot: bool,
}

/// The options of a `COMMIT` or `ROLLBACK`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Completion {
    /// `AND CHAIN` (true), `AND NO CHAIN` (false) or unspecified.
    pub(crate) chain: Option<bool>,
    /// `RELEASE` (true: the server closes the connection), `NO RELEASE` (false) or unspecified.
    pub(crate) release: Option<bool>,
}

/// An operation on a savepoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SavepointAction {
    /// `SAVEPOINT s`.
    Set,
    /// `ROLLBACK TO s`.
    RollbackTo,
    /// `RELEASE SAVEPOINT s`.
    Release,
}

/// The kind of an `XA` statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Xa {
    /// `START`, `BEGIN`.
    Start,
    /// `END`, `PREPARE`, and unknown forms.
    Within,
    /// `COMMIT`, `ROLLBACK`.
    End,
    /// `RECOVER`: lists the prepared transactions.
    Recover,
}

/// A parsed `KILL`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Kill<'a> {
    /// `SOFT`: let an operation finish that would leave a table inconsistent.
    pub(crate) soft: bool,
    /// `QUERY` rather than the connection.
    pub(crate) query: bool,
    /// The connection or query to kill.
    pub(crate) target: KillTarget<'a>,
}

/// The target of a `KILL`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KillTarget<'a> {
    /// A connection id assigned by the router.
    Connection(u64),
    /// Exactly `CONNECTION_ID()`.
    Own,
    /// `QUERY ID n`: a server's own query id.
    QueryId,
    /// `USER name`: all connections of an account, with the name as written.
    User(&'a [u8]),
    /// An expression (`KILL @id`): only a server can evaluate it. Without a closing semicolon.
    Expression(&'a [u8]),
}

/// The router's own tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ShowQuorate {
    /// Epoch, primary, this router.
    Status,
    /// Where statements may go now.
    Routes,
    /// All sessions of this router.
    Sessions,
    /// Statement digests and their durations.
    Digests,
    /// The last slow statements.
    Slow,
    /// This session's causal read position.
    CausalPosition,
    /// Which statements pinned this session to its connection, and why.
    Pins,
}

/// A statement's effects and dependencies other than tables: a bit set of the constants below.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Facts(u32);

impl Facts {
    /// None of them.
    pub(crate) const NONE: Self = Self(0);
    /// Mentions a user variable other than as a target.
    pub(crate) const READS_USER_VARIABLES: Self = Self(1);
    /// Assigns a user variable (`:=`, `SET @v`, `INTO @v`).
    pub(crate) const SETS_USER_VARIABLES: Self = Self(1 << 1);
    /// `CREATE TEMPORARY …` somewhere in the text.
    pub(crate) const CREATES_TEMPORARY: Self = Self(1 << 2);
    /// `DROP TEMPORARY …` somewhere in the text.
    pub(crate) const DROPS_TEMPORARY: Self = Self(1 << 3);
    /// `GET_LOCK()`. The server does not report it, so it must be detected in the text.
    pub(crate) const TAKES_USER_LOCK: Self = Self(1 << 4);
    /// `RELEASE_LOCK()` or `RELEASE_ALL_LOCKS()`.
    pub(crate) const RELEASES_USER_LOCK: Self = Self(1 << 5);
    /// `SQL_CALC_FOUND_ROWS`: a `FOUND_ROWS()` will follow.
    pub(crate) const CALCULATES_FOUND_ROWS: Self = Self(1 << 6);
    /// `SET autocommit`.
    pub(crate) const SETS_AUTOCOMMIT: Self = Self(1 << 7);
    /// Classed as a read, yet running it twice might write twice (stored function, sequence, `INTO OUTFILE`).
    pub(crate) const MAY_WRITE: Self = Self(1 << 8);
    /// `HANDLER … OPEN`: a cursor that lives in the connection.
    pub(crate) const OPENS_HANDLER: Self = Self(1 << 9);
    /// Contains a `RETURNING` clause.
    pub(crate) const RETURNING: Self = Self(1 << 10);
    /// `SET STATEMENT … FOR`: runs under other variables than the session's.
    pub(crate) const SET_STATEMENT: Self = Self(1 << 11);
    /// `SET` of a session variable that changes whether or how statements are written to the binlog (`sql_log_bin`,
    /// `binlog_annotate_row_events`, `gtid_seq_no`, …). After it, a missing marker proves nothing.
    pub(crate) const CHANGES_BINLOGGING: Self = Self(1 << 12);

    /// Exactly `SELECT GET_LOCK(…)` or `SELECT RELEASE_LOCK(…)`, whose single value reports the state of one lock.
    pub(crate) const ONE_LOCK_CALL: Self = Self(1 << 13);
    /// Exactly `SELECT` or `DO RELEASE_ALL_LOCKS()`.
    pub(crate) const RELEASES_ALL_LOCKS: Self = Self(1 << 14);
    /// `HANDLER … CLOSE`.
    pub(crate) const CLOSES_HANDLER: Self = Self(1 << 15);

    /// Needs both the previous statement's diagnostics and the primary (`LAST_INSERT_ID(), ROW_COUNT()`).
    pub(crate) const NEEDS_LAST_STATEMENT: Self = Self(1 << 16);

    /// `IS NULL`. Under `sql_auto_is_null` it may match the session's last generated id.
    pub(crate) const TESTS_IS_NULL: Self = Self(1 << 17);
    /// `FLUSH STATUS`, which resets the connection's counters.
    pub(crate) const FLUSHES_STATUS: Self = Self(1 << 18);

    /// Takes values from sequences. Another connection would get later values, and the gap is harmless.
    pub(crate) const TAKES_SEQUENCE_VALUES: Self = Self(1 << 19);
    /// Calls a stored function, or writes a file.
    pub(crate) const MAY_WRITE_BEYOND_SEQUENCES: Self = Self(1 << 20);
    /// Calls a stored or unknown function. Unlike [`Self::MAY_WRITE`], an insert's column list does not count.
    pub(crate) const CALLS_ROUTINE: Self = Self(1 << 21);
    /// Reads a system variable whose value can differ between servers.
    pub(crate) const READS_SERVER_SETTING: Self = Self(1 << 22);
    /// Reads a variable such as `@@hostname`, to learn which server answers.
    pub(crate) const IDENTIFIES_SERVER: Self = Self(1 << 23);
    /// `SHOW [FULL] PROCESSLIST`.
    pub(crate) const LISTS_PROCESSES: Self = Self(1 << 24);

    /// Whether its only write is taking values from sequences.
    pub(crate) const fn only_takes_sequence_values(self) -> bool {
        self.has(Self::TAKES_SEQUENCE_VALUES) && !self.has(Self::MAY_WRITE_BEYOND_SEQUENCES)
    }

    /// Whether all facts of `other` are set.
    pub(crate) const fn has(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    /// Adds `other`.
    pub(crate) const fn add(&mut self, other: Self) {
        self.0 |= other.0;
    }

    /// Takes `other` out.
    pub(crate) const fn remove(&mut self, other: Self) {
        self.0 &= !other.0;
    }

    const NAMES: [(Self, &'static str); 25] = [
        (Self::READS_USER_VARIABLES, "reads user variables"),
        (Self::SETS_USER_VARIABLES, "sets user variables"),
        (Self::CREATES_TEMPORARY, "creates a temporary table"),
        (Self::DROPS_TEMPORARY, "drops a temporary table"),
        (Self::TAKES_USER_LOCK, "takes a user lock"),
        (Self::RELEASES_USER_LOCK, "releases a user lock"),
        (Self::CALCULATES_FOUND_ROWS, "calculates found rows"),
        (Self::SETS_AUTOCOMMIT, "sets autocommit"),
        (Self::MAY_WRITE, "may write"),
        (Self::TAKES_SEQUENCE_VALUES, "takes numbers of a sequence"),
        (Self::MAY_WRITE_BEYOND_SEQUENCES, "may write more than that"),
        (Self::OPENS_HANDLER, "opens a handler"),
        (Self::RETURNING, "returns rows of a write"),
        (Self::SET_STATEMENT, "runs under SET STATEMENT"),
        (Self::CHANGES_BINLOGGING, "changes what is in the binlog"),
        (Self::ONE_LOCK_CALL, "reports the state of one user lock"),
        (Self::RELEASES_ALL_LOCKS, "releases all user locks"),
        (Self::CLOSES_HANDLER, "closes a handler"),
        (Self::NEEDS_LAST_STATEMENT, "depends on the previous statement"),
        (Self::TESTS_IS_NULL, "seeks a NULL"),
        (Self::FLUSHES_STATUS, "sets its counters to zero"),
        (Self::CALLS_ROUTINE, "calls a stored function"),
        (Self::READS_SERVER_SETTING, "reads a server setting"),
        (Self::IDENTIFIES_SERVER, "identifies the server"),
        (Self::LISTS_PROCESSES, "lists the processes of all servers"),
    ];

    /// The facts in words, for `EXPLAIN ROUTE`.
    pub(crate) fn names(self) -> impl Iterator<Item = &'static str> {
        Self::NAMES
            .iter()
            .filter(move |(fact, _)| self.has(*fact))
            .map(|(_, name)| *name)
    }
}

impl std::fmt::Debug for Facts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.names()).finish()
    }
}

impl Class<'_> {
    /// The class in one word, for `EXPLAIN ROUTE` and metrics.
    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::ReadPrimary => "read-primary",
            Self::ReadOnPreviousServer => "read-last",
            Self::Write(WriteKind::Dml(_) | WriteKind::DmlReturning(_)) => "write",
            Self::Write(WriteKind::Load { .. }) => "load",
            Self::Write(WriteKind::Ddl) => "ddl",
            Self::Write(WriteKind::Call) => "call",
            Self::Write(WriteKind::Other) => "admin",
            Self::Begin(_) => "begin",
            Self::Commit(_) => "commit",
            Self::Rollback(_) => "rollback",
            Self::Savepoint(_) => "savepoint",
            Self::Session | Self::Use(_) => "session",
            Self::SetGlobal => "set-global",
            Self::SetPassword => "set-password",
            Self::SetNextTransaction => "set-transaction",
            Self::TextPrepare { .. } => "prepare",
            Self::TextExecute { .. } => "execute",
            Self::TextDeallocate { .. } => "deallocate",
            Self::LockTables => "lock-tables",
            Self::UnlockTables => "unlock-tables",
            Self::Xa(_) => "xa",
            Self::Kill(_) => "kill",
            Self::ExplainRoute(_) | Self::ShowQuorate(_) | Self::ConnectionId { .. } => "local",
            Self::Multi => "multi",
            Self::Unknown => "unknown",
        }
    }
}
