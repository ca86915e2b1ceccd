//! The session state that persists between commands.

use std::sync::Arc;

use quorate_api::binlog::Key;
use quorate_model::Moment;

use super::defaults::SessionDefaults;
use super::diagnostics::Diagnostics;
use super::journal::Journal;
use super::last_insert_id::LastInsertId;
use super::needs::{Effect, Placement, StatementProfile};
use super::observed::ReadHistory;
use super::pins::{Pin, Pins};
use super::request::{ClientCommand, Encoding, Request};
use super::resources::SessionResources;
use super::route::{RoutingState, ServerRole};
use super::statements::Statements;
use crate::recover::failure::Failure;
use crate::recover::marker::Marker;
use crate::recover::transaction::TransactionLog;
use crate::sql::digest;
use crate::sql::hint::Causal;
use crate::sql::lex::Dialect;
use crate::sql::names::TemporaryTables;
use crate::sql::schemas::{PER_CONNECTION_REASON, TableScope, unqualified_table_scope};
use crate::sql::verdict::{Classification, Facts};
use crate::wire::checksum::Checksum;
use crate::wire::command::ReplyShape;
use crate::wire::ok::Status;

/// The state of one session, whichever connections it uses.
#[expect(clippy::struct_excessive_bools, reason = "independent session settings")]
pub(crate) struct SessionState {
    /// The variable values at the login or the last reset; the journal overrides them.
    pub(crate) defaults: Arc<SessionDefaults>,
    pub(crate) journal: Journal,
    pub(crate) pins: Pins,
    pub(crate) resources: SessionResources,
    pub(crate) statements: Statements,
    /// The default database.
    pub(crate) database: Option<Box<str>>,
    /// The pins or the database have changed since they were published for `SHOW QUORATE SESSIONS`.
    pub(crate) registry_is_stale: bool,
    pub(crate) dialect: Dialect,
    pub(crate) causal: Causal,
    /// The configured level.
    pub(crate) default_causal: Causal,
    /// Highest sequence number that was acknowledged to this session. Its causal reads wait for it.
    pub(crate) causal_position: u64,
    pub(crate) read_history: ReadHistory,
    /// The isolation level is `READ COMMITTED` or weaker.
    pub(crate) read_committed: bool,
    /// When the server started the last command, after any wait for a position.
    pub(crate) running_since: Moment,
    /// The server's flags after the last command.
    pub(crate) status: Status,
    /// Where the last statement ran.
    pub(crate) last_server_role: ServerRole,
    /// When the session last moved from one replica to another.
    pub(crate) last_replica_switch: Option<Moment>,
    /// Where a cursor is open, or long data waits for its execution.
    pub(crate) cursor_server_role: Option<ServerRole>,
    /// Prepended to writes, so that they can be found in the binlog.
    pub(crate) marker: Marker,
    /// Proves that a marker is this session's.
    pub(crate) marker_key: Key,
    /// The open transaction on the primary.
    pub(crate) transaction: Option<TransactionLog>,
    /// Reused for every reply that needs one.
    pub(crate) checksum: Option<Box<Checksum>>,
    /// The id of the statement that is being prepared.
    pub(crate) reserved_statement_id: u32,
    pub(crate) temporary_tables: TemporaryTables,
    pub(crate) last_insert_id: LastInsertId,
    /// `sql_auto_is_null`: `WHERE id IS NULL` finds the last inserted row.
    pub(crate) auto_is_null: bool,
    /// Session tracking that a client without DEPRECATE_EOF gets with its next OK.
    pub(crate) pending_tracking: Vec<u8>,
    /// The session has changed its binlog settings, so a missing marker proves nothing.
    pub(crate) markers_disabled: bool,
    /// `completion_type` makes every COMMIT begin another transaction, or end the session.
    pub(crate) commit_chains: bool,
    /// The next statement depends on the connection of the last one, as after `SQL_CALC_FOUND_ROWS`.
    pub(crate) needs_same_connection: bool,
    pub(crate) diagnostics: Diagnostics,
    /// The error for the next command, set when something is lost between commands.
    pub(crate) deferred_error: Option<DeferredError>,
}

/// An error that waits for the next command.
#[derive(Debug)]
pub(crate) struct DeferredError {
    pub(crate) failure: Failure,
    pub(crate) ends_session: bool,
}

impl DeferredError {
    /// A rollback is reported to a statement: drivers ignore errors of `PREPARE` and pings, and would commit the rest.
    pub(crate) const fn applies_to(&self, request: &Request) -> bool {
        !matches!(request.reply_shape(), ReplyShape::None) && (self.ends_session || !request.is_prepare_or_utility())
    }
}

impl SessionState {
    pub(crate) fn new(marker_key: Key, database: Option<Box<str>>, causal: Causal) -> Self {
        Self {
            defaults: Arc::default(),
            journal: Journal::default(),
            pins: Pins::default(),
            resources: SessionResources::default(),
            statements: Statements::default(),
            database,
            registry_is_stale: true,
            dialect: Dialect::default(),
            causal,
            default_causal: causal,
            causal_position: 0,
            read_history: ReadHistory::default(),
            read_committed: false,
            running_since: Moment::ZERO,
            status: Status::AUTOCOMMIT,
            last_server_role: ServerRole::Primary,
            last_replica_switch: None,
            cursor_server_role: None,
            marker: Marker::of(marker_key),
            marker_key,
            transaction: None,
            checksum: None,
            reserved_statement_id: 0,
            temporary_tables: TemporaryTables::default(),
            last_insert_id: LastInsertId::default(),
            auto_is_null: false,
            pending_tracking: Vec::new(),
            markers_disabled: false,
            commit_chains: false,
            needs_same_connection: false,
            diagnostics: Diagnostics::Clean,
            deferred_error: None,
        }
    }

    /// Forgets everything that the session has set, as COM_RESET_CONNECTION does.
    pub(crate) fn reset(&mut self, causal: Causal) {
        self.journal.clear();
        self.statements.clear();
        self.pins.clear_all();
        self.registry_is_stale = true;
        self.resources = SessionResources::default();
        self.cursor_server_role = None;
        self.transaction = None;
        self.temporary_tables.clear();
        self.last_insert_id = LastInsertId::default();
        self.needs_same_connection = false;
        self.diagnostics = Diagnostics::Clean;
        self.markers_disabled = false;
        (self.causal, self.default_causal) = (causal, causal);
    }

    /// Starts from these values, after a login with this collation or a reset.
    pub(crate) fn start_with(&mut self, defaults: Arc<SessionDefaults>, collation: u8) {
        self.dialect = Dialect::default().with_collation(collation);
        self.dialect.no_backslash_escapes = self.status.any(Status::NO_BACKSLASH_ESCAPES);
        (self.auto_is_null, self.read_committed, self.commit_chains) = (false, false, false);
        for (name, value) in defaults.values() {
            self.variable_changed(name, value.as_bytes());
        }
        self.defaults = defaults;
    }

    /// Tracks the variables that change how the router treats statements.
    pub(crate) fn variable_changed(&mut self, name: &str, value: &[u8]) {
        match name {
            "sql_mode" => self.dialect = self.dialect.with_sql_mode(value),
            "character_set_client" => self.dialect = self.dialect.with_charset(value),
            "sql_auto_is_null" => self.auto_is_null = matches!(value, b"ON" | b"1"),
            "completion_type" => self.commit_chains = value != b"NO_CHAIN",
            "tx_isolation" | "transaction_isolation" => {
                self.read_committed = matches!(value, b"READ-COMMITTED" | b"READ-UNCOMMITTED");
            }
            _ => {}
        }
    }

    /// A request with its bytes, which are at the front of `buffer`.
    pub(crate) fn command<'a>(&self, request: &'a Request, buffer: &'a [u8]) -> ClientCommand<'a> {
        let prepared = match request.encoding {
            Encoding::Statement(id) => self.statements.get(id).map(|statement| statement.text.clone()),
            Encoding::Verbatim | Encoding::Marked => None,
        };
        ClientCommand {
            request,
            packet: buffer.get(..request.len).unwrap_or_default(),
            prepared,
        }
    }

    /// A command's text without its literals.
    pub(crate) fn digest(&self, command: &ClientCommand<'_>) -> String {
        digest::text(command.text(), self.dialect).into()
    }

    /// A statement's routing requirements and effects in this session.
    pub(crate) fn profile(&self, text: &[u8], classification: &Classification<'_>) -> StatementProfile {
        let profile = StatementProfile::of(text, classification);
        match self.required_placement(&profile, text) {
            Some((placement, why)) => StatementProfile {
                placement,
                why,
                ..profile
            },
            None => profile,
        }
    }

    /// Completes the request for a COM_QUERY.
    pub(crate) fn classify_query(&self, request: Request, text: &[u8], classification: &Classification<'_>) -> Request {
        let mut profile = self.profile(text, classification);
        if self.markers_disabled {
            profile = profile.unmarked();
        }
        let keeps_conditions = !profile.reads_data && !profile.facts.has(Facts::READS_SERVER_SETTING);
        if profile.placement == Placement::Anywhere
            && keeps_conditions
            && matches!(self.diagnostics, Diagnostics::Conditions)
        {
            (profile.placement, profile.why) = (
                Placement::SameAsPrevious,
                "a statement without a table keeps the warnings",
            );
        }
        if self.commit_chains && matches!(profile.effect, Effect::Commit | Effect::Rollback) {
            profile.effect = Effect::Unknown;
        }
        if !request.fully_buffered {
            // The rest may hold anything, further statements included.
            (profile.placement, profile.reads_data) = (Placement::Primary, true);
            if !profile.is_marked() {
                profile.effect = Effect::Unknown;
            }
        }
        Request {
            profile,
            encoding: request.text_encoding(&profile),
            ..request
        }
    }

    /// Where this session must run a read that other sessions could run anywhere, and why.
    pub(crate) fn required_placement(
        &self,
        profile: &StatementProfile,
        text: &[u8],
    ) -> Option<(Placement, &'static str)> {
        if profile.placement != Placement::Anywhere {
            return None;
        }
        if self.temporary_tables.mentioned_in(text, self.dialect) {
            return Some((Placement::Primary, "mentions a temporary table"));
        }
        if self.auto_is_null && profile.facts.has(Facts::TESTS_IS_NULL) {
            return Some((Placement::Primary, "under sql_auto_is_null a NULL may be the last id"));
        }
        match unqualified_table_scope(self.database.as_deref()?, text, self.dialect) {
            TableScope::Data => None,
            TableScope::Server => Some((Placement::Primary, "the default database describes each server")),
            TableScope::Connection => Some((Placement::SameAsPrevious, PER_CONNECTION_REASON)),
        }
    }

    /// The input of the routing decision, given which connections are in a transaction.
    pub(crate) fn routing_state(&self, on_primary: bool, on_replica: bool) -> RoutingState<'_> {
        RoutingState {
            in_primary_transaction: on_primary || self.transaction.is_some(),
            in_replica_transaction: on_replica,
            autocommit: self.status.any(Status::AUTOCOMMIT),
            has_characteristics: !self.journal.transaction_characteristics().is_empty(),
            pins: &self.pins,
            last_server_role: self.last_server_role,
        }
    }

    /// Whether the connection to the primary or the replica has state that cannot be restored on another.
    pub(crate) fn is_bound_to(&self, server_role: ServerRole) -> bool {
        server_role == ServerRole::Primary
            && (!self.pins.is_empty() || !self.journal.transaction_characteristics().is_empty())
            || self.cursor_server_role == Some(server_role)
            || self.needs_same_connection && self.last_server_role == server_role
    }

    /// The connection to the primary or the replica was closed or returned to the pool.
    pub(crate) fn detached(&mut self, server_role: ServerRole) {
        if server_role == ServerRole::Primary {
            self.last_insert_id.connection_lost();
            self.resources.connection_lost();
        } else if self.cursor_server_role == Some(ServerRole::Replica) {
            self.statements.server_state_lost();
            self.cursor_closed();
        }
    }

    /// Sets a pin; the first cause is kept.
    pub(crate) fn pin(&mut self, pin: Pin, cause: &str) {
        self.registry_is_stale |= !self.pins.has(pin);
        self.pins.set(pin, cause);
    }

    /// Sets a pin because of a command.
    pub(crate) fn pin_for(&mut self, pin: Pin, command: &ClientCommand<'_>) {
        if !self.pins.has(pin) {
            self.pin(pin, &self.digest(command));
        }
    }

    pub(crate) fn unpin(&mut self, pin: Pin) {
        self.registry_is_stale |= self.pins.has(pin);
        self.pins.clear(pin);
    }

    /// Clears the cursor pin unless another statement has a cursor or long data.
    pub(crate) fn cursor_closed(&mut self) {
        if !self.statements.any_has_server_state() {
            self.cursor_server_role = None;
            self.unpin(Pin::Cursor);
        }
    }

    /// Changes the default database.
    pub(crate) fn set_database(&mut self, name: Option<Box<str>>) {
        if self.database != name
            && name.is_some()
            && let Some(log) = &mut self.transaction
        {
            log.settings_changed(false);
        }
        self.database = name;
        self.registry_is_stale = true;
    }

    /// Whether the open transaction has statements that another primary would have to replay.
    pub(crate) fn has_logged_statements(&self) -> bool {
        self.transaction.as_ref().is_some_and(|log| !log.is_empty())
    }

    /// Records that the transaction on the primary ended without a reply that reports it.
    pub(crate) fn end_transaction(&mut self) {
        self.transaction = None;
        self.statements.forget_closed();
        self.journal.set_transaction_characteristics(&[]);
    }

    /// A fresh checksum for the next reply, if the command may be part of a transaction on the primary.
    pub(crate) fn checksum_for(&mut self, request: &Request) -> Option<Box<Checksum>> {
        let autocommit = self.status.any(Status::AUTOCOMMIT);
        if request.profile.effect != Effect::Begin && self.transaction.is_none() && autocommit {
            return None;
        }
        let mut checksum = self.checksum.take().unwrap_or_else(|| Box::new(Checksum::new()));
        checksum.restart();
        Some(checksum)
    }
}
