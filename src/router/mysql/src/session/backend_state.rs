//! Tracks how much of a session's state a backend connection has, and queues the commands that restore the rest.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;

use super::defaults::SessionDefaults;
use super::journal::Entry;
use super::route::ServerRole;
use super::state::SessionState;
use super::statements::{ParseContext, ServerStatement};
use crate::wire::command::Command;
use crate::wire::ok::Status;
use crate::wire::reply::Outcome;
use crate::wire::write::{put_command, put_query};

/// Makes a server report settings, commits and state that cannot be shared.
pub(crate) const TRACKING: &str =
    "SET SESSION session_track_system_variables='*',session_track_state_change=ON,session_track_schema=ON";
/// Reports how long a `SET TRANSACTION` applies. Enabled only then, because it lengthens every transaction's replies.
pub(crate) const TRACK_TRANSACTIONS: &str = "SET SESSION session_track_transaction_info=CHARACTERISTICS";
/// Without it, an account that may write on a read-only server could make a replica diverge.
pub(crate) const READ_ONLY: &str = "SET SESSION TRANSACTION READ ONLY";
pub(crate) const ROLE_OFF: &str = "SET ROLE NONE";
/// The journal key of the session's own access mode, which a replica does not get.
const READ_ONLY_KEY: &str = "var:tx_read_only";
/// The journal key of the role.
pub(crate) const ROLE_KEY: &str = "role";

/// The server-side state of a connection, as it will be once `outbound` has been executed.
#[derive(Debug)]
pub(crate) struct BackendState {
    pub(crate) server_role: ServerRole,
    pub(crate) status: Status,
    /// Whether the server may omit column definitions.
    pub(crate) caches_metadata: bool,
    /// The variable values that it has after a reset.
    pub(crate) defaults: Arc<SessionDefaults>,
    /// The journal version applied to this connection.
    pub(crate) journal_version: u64,
    pub(crate) database: Option<Box<str>>,
    /// The session's prepared statements, by the router's id.
    pub(crate) statements: BTreeMap<u32, ServerStatement>,
    pub(crate) role: Role,
    setup: Setup,
    /// Commands that have not been sent.
    pub(crate) outbound: BytesMut,
    /// Replies that precede the one to the client's command.
    pub(crate) internal_replies: VecDeque<InternalReply>,
}

/// The setup that a connection needs before its next command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Setup {
    Done,
    /// The router's settings.
    New,
    /// A reset, because another session used it, and the router's settings.
    Reused,
}

/// Whether a session has enabled a role, which survives a reset and a new login.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    No,
    /// A procedure or a multi-statement may have enabled one.
    Maybe,
    Yes,
}

/// A reply that the client does not get.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum InternalReply {
    /// The reply to a command that must succeed.
    Setup,
    /// The reply to a wait for a GTID position; 0 if it was reached.
    Wait,
}

impl BackendState {
    /// The state after a login.
    pub(crate) fn new(
        server_role: ServerRole,
        status: Status,
        caches_metadata: bool,
        defaults: Arc<SessionDefaults>,
    ) -> Self {
        Self {
            server_role,
            status,
            caches_metadata,
            defaults,
            journal_version: 0,
            database: None,
            statements: BTreeMap::new(),
            role: Role::No,
            setup: Setup::New,
            outbound: BytesMut::new(),
            internal_replies: VecDeque::new(),
        }
    }

    pub(crate) const fn in_transaction(&self) -> bool {
        self.status.any(Status::IN_TRANS)
    }

    /// Forgets the session. The server is reset with the next command.
    pub(crate) fn reset(&mut self) {
        self.setup = Setup::Reused;
        self.journal_version = 0;
        self.statements.clear();
        self.outbound.clear();
        self.internal_replies.clear();
    }

    /// The server has been reset.
    pub(crate) fn was_reset(&mut self) {
        self.reset();
        self.setup = Setup::New;
    }

    /// Whether the previous session may have left a role enabled; true only once.
    pub(crate) fn take_possible_role(&mut self) -> bool {
        let maybe_enabled = self.role == Role::Maybe;
        if maybe_enabled {
            self.role = Role::No;
        }
        maybe_enabled
    }

    /// Queues the session state that the connection lacks. Returns false if the server may refuse some of it.
    pub(crate) fn restore(&mut self, session: &SessionState) -> bool {
        let setup = std::mem::replace(&mut self.setup, Setup::Done);
        let mut cannot_fail = setup == Setup::Done || self.initialise(setup, session);
        if let Some(database) = &session.database
            && (setup == Setup::Reused || self.database.as_ref() != Some(database))
        {
            cannot_fail &= self.database.as_ref() == Some(database);
            // Select it even if it is already selected: a reset forgets the database's character set, which is used to
            // read files.
            self.select_database(database);
            self.database = Some(database.clone());
        }
        let is_primary = self.server_role == ServerRole::Primary;
        let wanted = |entry: &&Entry| is_primary || !entry.is(READ_ONLY_KEY);
        for entry in session.journal.since(self.journal_version).filter(wanted) {
            self.queue(&entry.sql);
            cannot_fail &= entry.is_always_accepted();
            if entry.is(ROLE_KEY) {
                self.role = Role::Yes;
            }
        }
        self.journal_version = session.journal.version();
        let characteristics = session.journal.transaction_characteristics();
        if setup != Setup::Done && is_primary && !characteristics.is_empty() {
            self.queue(TRACK_TRANSACTIONS);
            characteristics.iter().for_each(|sql| self.queue(sql));
        }
        cannot_fail
    }

    fn initialise(&mut self, setup: Setup, session: &SessionState) -> bool {
        let mut cannot_fail = true;
        if setup == Setup::Reused {
            self.queue_command(&[&[Command::ResetConnection.byte()]], InternalReply::Setup);
            if self.take_possible_role() {
                self.queue(ROLE_OFF);
                cannot_fail = false;
            }
        }
        self.queue(TRACKING);
        for statement in session.defaults.statements(&self.defaults) {
            self.queue(&statement);
            cannot_fail = false;
        }
        match (self.server_role, session.last_insert_id.value) {
            (ServerRole::Replica, _) => self.queue(READ_ONLY),
            (ServerRole::Primary, 0) => {}
            (ServerRole::Primary, id) => self.queue(&format!("SET last_insert_id={id}")),
        }
        cannot_fail
    }

    /// Queues a switch of the settings under which a text is parsed.
    pub(crate) fn change_context(&mut self, from: &ParseContext, to: &ParseContext) {
        if let Some(database) = to.database.as_ref().filter(|_| from.database != to.database) {
            self.select_database(database);
        }
        from.settings_for(to).for_each(|sql| self.queue(sql));
    }

    /// The server decodes the name in the connection's current character set.
    fn select_database(&mut self, name: &str) {
        if !name.is_ascii() {
            self.queue("SET @quorate_charset=@@character_set_client, character_set_client=utf8mb4");
        }
        self.queue_command(&[&[Command::InitDb.byte()], name.as_bytes()], InternalReply::Setup);
        if !name.is_ascii() {
            self.queue("SET character_set_client=@quorate_charset");
        }
    }

    /// Queues an internal statement that must succeed.
    pub(crate) fn queue(&mut self, sql: &str) {
        put_query(&mut self.outbound, sql);
        self.internal_replies.push_back(InternalReply::Setup);
    }

    /// Queues a wait for a position, with a server-side timeout.
    pub(crate) fn queue_wait(&mut self, sequence: u64, timeout: Duration) {
        use std::io::Write as _;
        let mut text = std::io::Cursor::new([0_u8; 96]);
        let seconds = timeout.as_secs_f64();
        // The longest text is far below the buffer's size.
        let _fits = write!(text, "SELECT MASTER_GTID_WAIT('0-1-{sequence}',{seconds:.3})");
        let len = usize::try_from(text.position()).unwrap_or_default();
        let text = text.get_ref().get(..len).unwrap_or_default();
        self.queue_command(&[&[Command::Query.byte()], text], InternalReply::Wait);
    }

    fn queue_command(&mut self, parts: &[&[u8]], reply: InternalReply) {
        put_command(&mut self.outbound, 0, parts);
        self.internal_replies.push_back(reply);
    }

    /// Queues COM_STMT_CLOSE, which has no reply.
    pub(crate) fn close_statement(&mut self, id: u32) {
        if let Some(server_statement) = self.statements.remove(&id) {
            let id = server_statement.id.to_le_bytes();
            put_command(&mut self.outbound, 0, &[&[Command::StmtClose.byte()], &id]);
        }
    }

    /// The reply to an execution did not reach the client, so neither did its column definitions.
    pub(crate) fn reply_withheld(&mut self, id: u32, outcome: &Outcome) {
        if let Some(server_statement) = self.statements.get_mut(&id).filter(|_| !outcome.definitions.is_empty()) {
            server_statement.columns = None;
        }
    }
}
