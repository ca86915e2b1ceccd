//! A statement's routing requirements and effects, summarised without its text. Prepared statements keep this summary.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use quorate_router_core::config::CausalLevel;

use crate::recover::marker::{BinlogForm, binlog_form_of};
use crate::session::pins::Pin;
use crate::session::resource_change::ResourceChange;
use crate::sql::hint::{Causal, RouteTo};
use crate::sql::verdict::{Class, Classification, Completion, Facts, WriteKind, Xa};

/// Where a statement may run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Placement {
    /// On a replica, or the primary.
    Anywhere,
    /// On the server that ran the previous statement.
    SameAsPrevious,
    /// On the primary.
    Primary,
}

/// The statement's effect, as far as it matters to the router.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    /// A read.
    Read,
    /// Changes rows; its marker in the binlog shows whether it committed.
    Dml,
    /// Like `Dml`, but its reply has rows that cannot be fetched again.
    DmlReturning,
    /// `LOAD DATA`; `true` if the client sends the file.
    Load(bool),
    /// Changes the schema or accounts, and commits implicitly.
    Ddl,
    /// Starts a transaction.
    Begin,
    /// Commits a transaction.
    Commit,
    /// Rolls back a transaction.
    Rollback,
    /// Sets, releases or rolls back to a savepoint.
    Savepoint,
    /// Session state only.
    Session,
    /// Any other statement; it may do anything.
    Unknown,
}

/// How a statement is handled while a read-only transaction is open on a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InReadOnlyTransaction {
    /// It belongs to the transaction.
    Inside,
    /// It ends the transaction implicitly and may then write, so the replica's transaction can be dropped.
    End,
    /// It runs on the primary, outside the transaction: global settings, accounts, server administration.
    Outside,
    /// A multi-statement, whose parts may be any of these.
    MultiStatement,
}

/// The routing hints from a statement's comment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct RoutingHints {
    /// The requested server.
    pub(crate) placement: Option<HintTarget>,
    /// The maximum replica lag.
    pub(crate) max_lag: Option<Duration>,
    /// The causal level.
    pub(crate) causal: Option<Causal>,
    /// A GTID sequence number that the read must see.
    pub(crate) causal_position: Option<u64>,
}

/// The server that a hint requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HintTarget {
    /// On the primary.
    Primary,
    /// On a replica.
    Replica,
    /// On the server that ran the previous statement.
    Last,
    /// On a named node. The name is hashed so that the type is `Copy`.
    Node(u64),
}

/// The hash by which a hint identifies a node.
pub(crate) fn node_hash(name: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    hasher.finish()
}

/// A statement's routing requirements and effects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct StatementProfile {
    pub(crate) placement: Placement,
    pub(crate) effect: Effect,
    /// How it appears in the binlog when it has a marker.
    pub(crate) binlog_form: BinlogForm,
    // Flags for its effects and dependencies other than tables.
    pub(crate) facts: Facts,
    /// See [`Classification::accesses_data`].
    pub(crate) reads_data: bool,
    /// Sets characteristics of the next transaction.
    pub(crate) sets_next_transaction: bool,
    /// Starts a read-only transaction.
    pub(crate) read_only: bool,
    /// Its handling inside a read-only transaction on a replica.
    pub(crate) in_read_only_transaction: InReadOnlyTransaction,
    /// A `KILL`, which names a connection by the id that the router gave it.
    pub(crate) is_kill: bool,
    /// The connection-scoped resource that it acquires or releases.
    pub(crate) resource_change: ResourceChange,
    /// The pin that it sets.
    pub(crate) pin: Option<Pin>,
    /// The reason for `placement`, for display.
    pub(crate) why: &'static str,
    /// Hash of the statement's digest.
    pub(crate) digest_hash: u64,
    pub(crate) hints: RoutingHints,
}

impl StatementProfile {
    /// Whether it calls a routine, or could not be parsed.
    pub(crate) fn may_run_stored_code(&self) -> bool {
        self.resource_change == ResourceChange::Unknown || self.facts.has(Facts::CALLS_ROUTINE)
    }

    /// The profile of an unclassified statement.
    pub(crate) const UNKNOWN: Self = Self {
        placement: Placement::Primary,
        effect: Effect::Unknown,
        binlog_form: BinlogForm::None,
        facts: Facts::NONE,
        reads_data: true,
        sets_next_transaction: false,
        read_only: false,
        in_read_only_transaction: InReadOnlyTransaction::Inside,
        is_kill: false,
        resource_change: ResourceChange::None,
        pin: None,
        why: "not understood",
        digest_hash: 0,
        hints: RoutingHints {
            placement: None,
            max_lag: None,
            causal: None,
            causal_position: None,
        },
    };

    /// The profile of a classified statement.
    pub(crate) fn of(text: &[u8], classification: &Classification<'_>) -> Self {
        let placement = match classification.class {
            Class::Read => Placement::Anywhere,
            Class::ReadOnPreviousServer => Placement::SameAsPrevious,
            _ => Placement::Primary,
        };
        let read_only = matches!(classification.class, Class::Begin(begin) if begin.read_only == Some(true));
        let effect = effect(&classification.class);
        let binlog_form = match effect {
            Effect::Dml | Effect::DmlReturning | Effect::Load(_) | Effect::Ddl => binlog_form_of(text),
            _ => BinlogForm::None,
        };
        Self {
            placement,
            effect,
            binlog_form,
            facts: classification.facts,
            reads_data: classification.accesses_data,
            sets_next_transaction: matches!(classification.class, Class::SetNextTransaction),
            read_only,
            in_read_only_transaction: in_read_only_transaction(classification),
            is_kill: matches!(classification.class, Class::Kill(_)),
            resource_change: resource_change(classification),
            pin: pin(classification),
            why: classification.why,
            digest_hash: classification.digest,
            hints: hints(classification),
        }
    }

    /// Drops the marker, for a session in which it would prove nothing.
    pub(crate) fn unmarked(self) -> Self {
        Self {
            binlog_form: BinlogForm::None,
            ..self
        }
    }

    /// Whether a marker is put before its text.
    pub(crate) const fn is_marked(&self) -> bool {
        !matches!(self.binlog_form, BinlogForm::None)
    }

    /// Whether closing the connection undoes all its effects.
    pub(crate) const fn is_undone_by_disconnect(&self) -> bool {
        match self.effect {
            Effect::Read | Effect::Session => !self.facts.has(Facts::MAY_WRITE),
            Effect::Begin | Effect::Rollback | Effect::Savepoint => true,
            _ => false,
        }
    }

    /// Whether it calls a function that may write without leaving a marker, as in `SET @x = f()`.
    pub(crate) const fn may_hide_writes(&self) -> bool {
        matches!(self.effect, Effect::Read | Effect::Session)
            && self.facts.has(Facts::MAY_WRITE)
            && !self.facts.only_takes_sequence_values()
    }

    /// Whether running it twice is the same as once.
    pub(crate) const fn is_repeatable(&self) -> bool {
        matches!(self.effect, Effect::Read) && !self.facts.has(Facts::MAY_WRITE)
    }
}

fn effect(class: &Class<'_>) -> Effect {
    match class {
        Class::Read | Class::ReadPrimary | Class::ReadOnPreviousServer => Effect::Read,
        Class::Write(WriteKind::Dml(_)) => Effect::Dml,
        Class::Write(WriteKind::DmlReturning(_)) => Effect::DmlReturning,
        Class::Write(WriteKind::Load { local }) => Effect::Load(*local),
        Class::Write(WriteKind::Ddl) | Class::SetPassword => Effect::Ddl,
        Class::Begin(_) => Effect::Begin,
        Class::Commit(completion) if is_plain(completion) => Effect::Commit,
        Class::Rollback(completion) if is_plain(completion) => Effect::Rollback,
        Class::Savepoint(_) => Effect::Savepoint,
        Class::Session | Class::Use(_) | Class::SetNextTransaction => Effect::Session,
        _ => Effect::Unknown,
    }
}

fn in_read_only_transaction(classification: &Classification<'_>) -> InReadOnlyTransaction {
    // DDL on temporary tables does not commit implicitly.
    let temporary = [Facts::CREATES_TEMPORARY, Facts::DROPS_TEMPORARY];
    match classification.class {
        Class::Begin(begin) if begin.read_only != Some(true) => InReadOnlyTransaction::End,
        Class::Write(WriteKind::Ddl) if !temporary.iter().any(|fact| classification.facts.has(*fact)) => {
            InReadOnlyTransaction::End
        }
        Class::SetGlobal | Class::SetPassword | Class::Write(WriteKind::Other) => InReadOnlyTransaction::Outside,
        Class::Multi => InReadOnlyTransaction::MultiStatement,
        _ => InReadOnlyTransaction::Inside,
    }
}

/// Whether it only ends the transaction, without `AND CHAIN` or `RELEASE`.
fn is_plain(completion: &Completion) -> bool {
    completion.chain != Some(true) && completion.release != Some(true)
}

fn pin(classification: &Classification<'_>) -> Option<Pin> {
    let facts = classification.facts;
    match classification.class {
        Class::TextPrepare { .. } => Some(Pin::PreparedText),
        Class::LockTables => Some(Pin::LockedTables),
        Class::Xa(Xa::Start | Xa::Within) => Some(Pin::XaTransaction),
        _ if facts.has(Facts::CREATES_TEMPORARY) => Some(Pin::TemporaryTable),
        _ if facts.has(Facts::TAKES_USER_LOCK) => Some(Pin::UserLock),
        _ if facts.has(Facts::OPENS_HANDLER) => Some(Pin::Handler),
        _ if facts.has(Facts::FLUSHES_STATUS) => Some(Pin::Profiling),
        // User variables assigned by SET are read from the text (see `effects`); those assigned by GET DIAGNOSTICS are
        // queried.
        Class::Session | Class::ReadOnPreviousServer => None,
        _ if facts.has(Facts::SETS_USER_VARIABLES) => Some(Pin::UserVariable),
        _ => None,
    }
}

fn resource_change(classification: &Classification<'_>) -> ResourceChange {
    let facts = classification.facts;
    match classification.class {
        Class::UnlockTables => ResourceChange::UnlockTables,
        Class::Xa(Xa::End) => ResourceChange::EndXa,
        Class::TextPrepare { .. } => ResourceChange::PrepareText,
        Class::TextExecute { .. } => ResourceChange::ExecuteText,
        Class::TextDeallocate { .. } => ResourceChange::DeallocateText,
        Class::Write(WriteKind::Call) | Class::Multi | Class::Unknown => ResourceChange::Unknown,
        _ if facts.has(Facts::RELEASES_ALL_LOCKS) => ResourceChange::ReleaseLocks,
        _ if facts.has(Facts::TAKES_USER_LOCK) => ResourceChange::TakeLock(facts.has(Facts::ONE_LOCK_CALL)),
        _ if facts.has(Facts::ONE_LOCK_CALL) => ResourceChange::ReleaseLock,
        _ if facts.has(Facts::OPENS_HANDLER) => ResourceChange::OpenHandler,
        _ if facts.has(Facts::CLOSES_HANDLER) => ResourceChange::CloseHandler,
        // For writes, see `SessionResources::record_statement`.
        Class::Read | Class::ReadPrimary | Class::ReadOnPreviousServer | Class::Session | Class::SetGlobal
            if facts.has(Facts::CALLS_ROUTINE) =>
        {
            ResourceChange::Unknown
        }
        _ => ResourceChange::None,
    }
}

fn hints(classification: &Classification<'_>) -> RoutingHints {
    let Some(hint) = classification.hint else {
        return RoutingHints::default();
    };
    let placement = hint.route.map(|route| match route {
        RouteTo::Primary => HintTarget::Primary,
        RouteTo::Replica => HintTarget::Replica,
        RouteTo::Node(name) => HintTarget::Node(node_hash(name)),
        RouteTo::Last => HintTarget::Last,
    });
    RoutingHints {
        placement,
        max_lag: hint.max_lag,
        causal: hint.causal,
        causal_position: hint.causal_position,
    }
}

impl From<CausalLevel> for Causal {
    fn from(level: CausalLevel) -> Self {
        match level {
            CausalLevel::None => Self::None,
            CausalLevel::Session => Self::Session,
            CausalLevel::Global => Self::Global,
            CausalLevel::Cluster => Self::Cluster,
            CausalLevel::Strict => Self::Strict,
        }
    }
}
