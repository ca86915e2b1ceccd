//! A statement's routing requirements and effects, summarised without its text. Prepared statements keep this summary.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use quorate_router_core::config::CausalLevel;

use crate::recover::marker::{Mark, mark_of};
use crate::session::pins::Pin;
use crate::session::resource_change::ResourceChange;
use crate::sql::hint::{Causal, RouteTo};
use crate::sql::verdict::{Class, Completion, Facts, Verdict, WriteKind, Xa};

/// Where a statement may run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    /// On a replica, or the primary.
    Anywhere,
    /// On the server that ran the previous statement.
    WhereLast,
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
    Part,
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
    pub(crate) place: Option<HintTarget>,
    /// The maximum replica lag.
    pub(crate) max_lag: Option<Duration>,
    /// The causal level.
    pub(crate) causal: Option<Causal>,
    /// A sequence number that the read must see.
    pub(crate) token: Option<u64>,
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
pub(crate) struct Needs {
    pub(crate) place: Place,
    pub(crate) effect: Effect,
    /// How it appears in the binlog when it has a marker.
    pub(crate) mark: Mark,
    pub(crate) facts: Facts,
    /// See [`Verdict::sees_data`].
    pub(crate) sees_data: bool,
    /// Sets characteristics of the next transaction.
    pub(crate) next_transaction: bool,
    /// Starts a read-only transaction.
    pub(crate) read_only: bool,
    /// Its handling inside a read-only transaction on a replica.
    pub(crate) within: InReadOnlyTransaction,
    /// `KILL` by the router's ids.
    pub(crate) kills: bool,
    /// The connection-scoped resource that it acquires or releases.
    pub(crate) hold: ResourceChange,
    /// The pin that it sets.
    pub(crate) pin: Option<Pin>,
    /// The reason for `place`, for display.
    pub(crate) why: &'static str,
    /// Hash of the statement's digest.
    pub(crate) shape: u64,
    pub(crate) hints: RoutingHints,
}

impl Needs {
    /// Whether it calls a routine, or could not be parsed.
    pub(crate) fn may_run_stored_code(&self) -> bool {
        self.hold == ResourceChange::Opaque || self.facts.has(Facts::CALLS_ROUTINE)
    }

    /// The profile of an unclassified statement.
    pub(crate) const UNKNOWN: Self = Self {
        place: Place::Primary,
        effect: Effect::Unknown,
        mark: Mark::None,
        facts: Facts::NONE,
        sees_data: true,
        next_transaction: false,
        read_only: false,
        within: InReadOnlyTransaction::Part,
        kills: false,
        hold: ResourceChange::None,
        pin: None,
        why: "not understood",
        shape: 0,
        hints: RoutingHints {
            place: None,
            max_lag: None,
            causal: None,
            token: None,
        },
    };

    /// The profile of a classified statement.
    pub(crate) fn of(text: &[u8], verdict: &Verdict<'_>) -> Self {
        let place = match verdict.class {
            Class::Read => Place::Anywhere,
            Class::ReadLast => Place::WhereLast,
            _ => Place::Primary,
        };
        let read_only = matches!(verdict.class, Class::Begin(begin) if begin.read_only == Some(true));
        let effect = effect(&verdict.class);
        let mark = match effect {
            Effect::Dml | Effect::DmlReturning | Effect::Load(_) | Effect::Ddl => mark_of(text),
            _ => Mark::None,
        };
        Self {
            place,
            effect,
            mark,
            facts: verdict.facts,
            sees_data: verdict.sees_data,
            next_transaction: matches!(verdict.class, Class::SetNextTransaction),
            read_only,
            within: within(verdict),
            kills: matches!(verdict.class, Class::Kill(_)),
            hold: hold(verdict),
            pin: pin(verdict),
            why: verdict.why,
            shape: verdict.shape,
            hints: hints(verdict),
        }
    }

    /// Drops the marker, for a session in which it would prove nothing.
    pub(crate) fn unmarked(self) -> Self {
        Self {
            mark: Mark::None,
            ..self
        }
    }

    /// Whether a marker is put before its text.
    pub(crate) const fn is_marked(&self) -> bool {
        !matches!(self.mark, Mark::None)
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
        Class::Read | Class::ReadPrimary | Class::ReadLast => Effect::Read,
        Class::Write(WriteKind::Dml(_)) => Effect::Dml,
        Class::Write(WriteKind::DmlReturning(_)) => Effect::DmlReturning,
        Class::Write(WriteKind::Load { local }) => Effect::Load(*local),
        Class::Write(WriteKind::Ddl) | Class::SetPassword => Effect::Ddl,
        Class::Begin(_) => Effect::Begin,
        Class::Commit(then) if is_plain(then) => Effect::Commit,
        Class::Rollback(then) if is_plain(then) => Effect::Rollback,
        Class::Savepoint(_) => Effect::Savepoint,
        Class::Session | Class::Use(_) | Class::SetNextTransaction => Effect::Session,
        _ => Effect::Unknown,
    }
}

fn within(verdict: &Verdict<'_>) -> InReadOnlyTransaction {
    // DDL on temporary tables does not commit implicitly.
    let temporary = [Facts::CREATES_TEMPORARY, Facts::DROPS_TEMPORARY];
    match verdict.class {
        Class::Begin(begin) if begin.read_only != Some(true) => InReadOnlyTransaction::End,
        Class::Write(WriteKind::Ddl) if !temporary.iter().any(|fact| verdict.facts.has(*fact)) => {
            InReadOnlyTransaction::End
        }
        Class::SetGlobal | Class::SetPassword | Class::Write(WriteKind::Other) => InReadOnlyTransaction::Outside,
        Class::Multi => InReadOnlyTransaction::MultiStatement,
        _ => InReadOnlyTransaction::Part,
    }
}

/// Whether it only ends the transaction, without `AND CHAIN` or `RELEASE`.
fn is_plain(completion: &Completion) -> bool {
    completion.chain != Some(true) && completion.release != Some(true)
}

fn pin(verdict: &Verdict<'_>) -> Option<Pin> {
    let facts = verdict.facts;
    match verdict.class {
        Class::TextPrepare { .. } => Some(Pin::PreparedText),
        Class::LockTables => Some(Pin::LockedTables),
        Class::Xa(Xa::Start | Xa::Within) => Some(Pin::XaTransaction),
        _ if facts.has(Facts::CREATES_TEMPORARY) => Some(Pin::TemporaryTable),
        _ if facts.has(Facts::TAKES_USER_LOCK) => Some(Pin::UserLock),
        _ if facts.has(Facts::OPENS_HANDLER) => Some(Pin::Handler),
        _ if facts.has(Facts::FLUSHES_STATUS) => Some(Pin::Measurements),
        // User variables assigned by SET are read from the text (see `effects`); those assigned by GET DIAGNOSTICS are
        // queried.
        Class::Session | Class::ReadLast => None,
        _ if facts.has(Facts::SETS_USER_VARIABLES) => Some(Pin::UserVariable),
        _ => None,
    }
}

fn hold(verdict: &Verdict<'_>) -> ResourceChange {
    let facts = verdict.facts;
    match verdict.class {
        Class::UnlockTables => ResourceChange::UnlockTables,
        Class::Xa(Xa::End) => ResourceChange::EndXa,
        Class::TextPrepare { .. } => ResourceChange::PrepareText,
        Class::TextExecute { .. } => ResourceChange::ExecuteText,
        Class::TextDeallocate { .. } => ResourceChange::DeallocateText,
        Class::Write(WriteKind::Call) | Class::Multi | Class::Unknown => ResourceChange::Opaque,
        _ if facts.has(Facts::RELEASES_ALL_LOCKS) => ResourceChange::ReleaseLocks,
        _ if facts.has(Facts::TAKES_USER_LOCK) => ResourceChange::TakeLock(facts.has(Facts::ONE_LOCK_CALL)),
        _ if facts.has(Facts::ONE_LOCK_CALL) => ResourceChange::ReleaseLock,
        _ if facts.has(Facts::OPENS_HANDLER) => ResourceChange::OpenHandler,
        _ if facts.has(Facts::CLOSES_HANDLER) => ResourceChange::CloseHandler,
        // For writes, see `SessionResources::ran`.
        Class::Read | Class::ReadPrimary | Class::ReadLast | Class::Session | Class::SetGlobal
            if facts.has(Facts::CALLS_ROUTINE) =>
        {
            ResourceChange::Opaque
        }
        _ => ResourceChange::None,
    }
}

fn hints(verdict: &Verdict<'_>) -> RoutingHints {
    let Some(hint) = verdict.hint else {
        return RoutingHints::default();
    };
    let place = hint.route.map(|route| match route {
        RouteTo::Primary => HintTarget::Primary,
        RouteTo::Replica => HintTarget::Replica,
        RouteTo::Node(name) => HintTarget::Node(node_hash(name)),
        RouteTo::Last => HintTarget::Last,
    });
    RoutingHints {
        place,
        max_lag: hint.max_lag,
        causal: hint.causal,
        token: hint.token,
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
