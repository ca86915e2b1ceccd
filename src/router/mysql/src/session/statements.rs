//! A session's prepared statements. The router assigns their ids, so that any server can run them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use thiserror::Error;

use super::journal::Journal;
use super::needs::StatementProfile;
use crate::wire::checksum::Checksum;

/// The id by which clients refer to the most recently prepared statement.
const LAST: u32 = u32::MAX;
/// The most statements per session. This is a server's default limit for all its sessions together.
const STATEMENTS_MAX: usize = 16_382;
/// The most bytes of statement text per session, about 1 KiB per statement. Parameter types add at most the same again,
/// since each needs a `?` in the text.
const BYTES_MAX: usize = 16 * 1024 * 1024;

/// The most bytes kept for closed statements.
const CLOSED_BYTES_MAX: usize = 1024 * 1024;
/// The bytes charged for a closed statement in addition to its text.
const CLOSED_OVERHEAD: usize = 256;

/// The journal keys of the settings that affect how a statement is parsed.
const PARSING_SETTINGS: [&str; 4] = [
    "var:sql_mode",
    "var:character_set_client",
    "var:character_set_connection",
    "var:collation_connection",
];

/// The settings under which a statement was prepared. Servers bind them to the statement, so they must be restored to
/// prepare it again.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ParseContext {
    /// The default database.
    pub(crate) database: Option<Box<str>>,
    settings: [Option<Box<str>>; PARSING_SETTINGS.len()],
}

impl ParseContext {
    /// The session's current context.
    pub(crate) fn of(database: Option<&str>, journal: &Journal) -> Self {
        Self {
            database: database.map(Box::from),
            settings: PARSING_SETTINGS.map(|key| journal.sql(key).map(Box::from)),
        }
    }

    /// The statements that change the settings from `self` to `other`, except for the default database.
    pub(crate) fn settings_for<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a str> {
        let pairs = self.settings.iter().zip(&other.settings).zip(PARSING_SETTINGS);
        pairs
            .filter(|((from, to), _)| from != to)
            .filter_map(|((_, to), key)| match to {
                Some(sql) => Some(&**sql),
                None if key == "var:sql_mode" => Some("SET SESSION sql_mode=DEFAULT"),
                // The value came from the login, so the new connection has it too.
                None => None,
            })
    }
}

/// A prepared statement.
#[derive(Debug)]
pub(crate) struct Statement {
    /// As the client sent it.
    pub(crate) text: Bytes,
    /// The context of its preparation, shared by most statements of a session.
    pub(crate) context: Arc<ParseContext>,
    /// Where it may run.
    pub(crate) profile: StatementProfile,
    /// Number of parameters.
    pub(crate) parameters: u16,
    /// The parameter types that the client last sent. It sends them again only when they change.
    pub(crate) types: Option<Box<[u8]>>,
    /// Grows with each change of `types`.
    pub(crate) types_version: u32,
    /// The checksum of the column definitions that the client last received. Set only if the statement has columns and
    /// the client caches them (`CACHE_METADATA`).
    pub(crate) columns: Option<u128>,
    /// It has long data or an open cursor, so its next command must go to the same server.
    pub(crate) has_server_state: bool,
    /// That server was lost, and the client has not been notified yet.
    pub(crate) server_state_lost: bool,
}

impl Statement {
    /// Records the parameter types that the client sent.
    pub(crate) fn bind(&mut self, types: &[u8]) {
        if self.types.as_deref() != Some(types) {
            self.types = Some(types.into());
            self.types_version = self.types_version.wrapping_add(1).max(1);
        }
    }
}

/// All prepared statements of a session.
#[derive(Debug, Default)]
pub(crate) struct Statements {
    by_id: BTreeMap<u32, Statement>,
    context: Arc<ParseContext>,
    /// Statements that the client has closed, but that a replay of the open transaction may need.
    closed: BTreeMap<u32, Statement>,
    closed_bytes: usize,
    bytes: usize,
    last: u32,
    next: u32,
}

/// No more statements can be kept.
#[derive(Debug, Error, PartialEq, Eq)]
pub(crate) enum Full {
    #[error("more than {STATEMENTS_MAX} statements are prepared in this session; close some")]
    Statements,
    #[error("the statements prepared in this session have more than {BYTES_MAX} bytes together; close some")]
    Bytes,
}

/// A prepared statement's state on one connection.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ServerStatement {
    /// The server's id.
    pub(crate) id: u32,
    /// The version of the parameter types sent to the server; 0 for none.
    pub(crate) types_version: u32,
    /// The checksum of the column definitions that the server last sent, and assumes the client has.
    pub(crate) columns: Option<u128>,
    /// Those definitions, if the client lacks them.
    pub(crate) unsent_definitions: Box<[u8]>,
}

impl ServerStatement {
    /// A statement just prepared with these column definitions. `client_columns` is the checksum of those that the client has
    /// cached.
    pub(crate) fn new(id: u32, definitions: Vec<u8>, client_columns: Option<u128>) -> Self {
        let columns = columns(&definitions);
        let client_lacks = client_columns.is_some() && client_columns != columns;
        Self {
            id,
            types_version: 0,
            columns,
            unsent_definitions: if client_lacks {
                definitions.into()
            } else {
                Box::default()
            },
        }
    }

    /// Whether the server would omit column definitions although the client has since cached different ones.
    pub(crate) fn has_stale_metadata(&self, client_columns: Option<u128>) -> bool {
        self.unsent_definitions.is_empty() && client_columns.is_some() && client_columns != self.columns
    }
}

/// The checksum of column definitions; `None` if there are none.
pub(crate) fn columns(definitions: &[u8]) -> Option<u128> {
    (!definitions.is_empty()).then(|| Checksum::of(definitions))
}

impl Statements {
    /// Allocates the id for the next statement.
    pub(crate) fn reserve(&mut self) -> u32 {
        loop {
            self.next = self.next.wrapping_add(1);
            if self.next != 0 && self.next != LAST && !self.is_known(self.next) {
                return self.next;
            }
        }
    }

    fn is_known(&self, id: u32) -> bool {
        self.by_id.contains_key(&id) || self.closed.contains_key(&id)
    }

    /// Checks that another statement of this size fits within the limits.
    pub(crate) fn check_capacity(&self, bytes: usize) -> Result<(), Full> {
        if self.by_id.len() >= STATEMENTS_MAX {
            Err(Full::Statements)
        } else if self.bytes.saturating_add(bytes) > BYTES_MAX {
            Err(Full::Bytes)
        } else {
            Ok(())
        }
    }

    /// Shares one allocation among consecutive statements with the same context.
    pub(crate) fn intern_context(&mut self, context: ParseContext) -> Arc<ParseContext> {
        if *self.context != context {
            self.context = Arc::new(context);
        }
        self.context.clone()
    }

    /// Stores a statement under a reserved id.
    pub(crate) fn insert(&mut self, id: u32, statement: Statement) {
        self.last = id;
        self.bytes = self.bytes.saturating_add(statement.text.len());
        self.by_id.insert(id, statement);
    }

    /// Whether any statement has long data or an open cursor.
    pub(crate) fn any_has_server_state(&self) -> bool {
        self.by_id.values().any(|statement| statement.has_server_state)
    }

    /// Records the loss of the server that had the long data and cursors.
    pub(crate) fn server_state_lost(&mut self) {
        for statement in self.by_id.values_mut().filter(|statement| statement.has_server_state) {
            (statement.has_server_state, statement.server_state_lost) = (false, true);
        }
    }

    /// Resolves the `LAST` placeholder to an id.
    pub(crate) const fn resolve(&self, id: u32) -> u32 {
        if id == LAST { self.last } else { id }
    }

    /// Looks up a statement by the client's id.
    pub(crate) fn get(&self, id: u32) -> Option<&Statement> {
        self.by_id.get(&self.resolve(id))
    }

    /// Looks up a statement by the client's id.
    pub(crate) fn get_mut(&mut self, id: u32) -> Option<&mut Statement> {
        let id = self.resolve(id);
        self.by_id.get_mut(&id)
    }

    /// Removes a statement.
    pub(crate) fn remove(&mut self, id: u32) -> Option<Statement> {
        let id = self.resolve(id);
        let removed = self.by_id.remove(&id)?;
        self.bytes = self.bytes.saturating_sub(removed.text.len());
        Some(removed)
    }

    /// Keeps a removed statement until the open transaction ends. Returns false if that exceeds the limit.
    pub(crate) fn keep_closed(&mut self, id: u32, statement: Statement) -> bool {
        let cost = statement.text.len().saturating_add(CLOSED_OVERHEAD);
        self.closed_bytes = self.closed_bytes.saturating_add(cost);
        if self.closed_bytes > CLOSED_BYTES_MAX {
            self.forget_closed();
            return false;
        }
        self.closed.insert(id, statement);
        true
    }

    /// Drops the closed statements when the transaction ends.
    pub(crate) fn forget_closed(&mut self) {
        self.closed.clear();
        self.closed_bytes = 0;
    }

    /// Reopens the closed statements for a replay, and returns their ids for [`Self::close_again`].
    pub(crate) fn reopen_closed(&mut self) -> Vec<u32> {
        let closed = std::mem::take(&mut self.closed);
        let ids = closed.keys().copied().collect();
        self.by_id.extend(closed);
        ids
    }

    /// Undoes [`Self::reopen_closed`].
    pub(crate) fn close_again(&mut self, ids: &[u32]) {
        let statements = ids.iter().filter_map(|id| Some((*id, self.by_id.remove(id)?)));
        self.closed.extend(statements);
    }

    /// Removes all statements.
    pub(crate) fn clear(&mut self) {
        self.by_id.clear();
        self.forget_closed();
        self.bytes = 0;
        self.last = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn statement(text: &'static str) -> Statement {
        Statement {
            text: Bytes::from_static(text.as_bytes()),
            context: Arc::default(),
            profile: StatementProfile::UNKNOWN,
            parameters: 0,
            types: None,
            types_version: 0,
            columns: None,
            has_server_state: false,
            server_state_lost: false,
        }
    }

    #[test]
    fn the_last_one_has_a_second_name() {
        let mut statements = Statements::default();
        assert!(statements.get(LAST).is_none());
        let first = statements.reserve();
        statements.insert(first, statement("SELECT 1"));
        let second = statements.reserve();
        statements.insert(second, statement("SELECT 2"));
        assert_eq!(statements.resolve(LAST), second);
        assert_eq!(&*statements.get(LAST).unwrap().text, b"SELECT 2");
        assert!(statements.remove(first).is_some() && statements.get(first).is_none());
        assert_eq!(statements.by_id.len(), 1);
    }

    #[test]
    fn a_text_is_read_as_it_was_when_it_was_prepared() {
        let (mut journal, mut statements) = (Journal::default(), Statements::default());
        let first = ParseContext::of(Some("a"), &journal);
        journal.record("var:sql_mode", "SET SESSION sql_mode='ANSI'").unwrap();
        journal
            .record("var:wait_timeout", "SET SESSION wait_timeout=9")
            .unwrap();
        let second = ParseContext::of(Some("a"), &journal);
        let sql = |from: &ParseContext, to: &ParseContext| from.settings_for(to).map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(sql(&first, &second), ["SET SESSION sql_mode='ANSI'"]);
        assert_eq!(sql(&second, &first), ["SET SESSION sql_mode=DEFAULT"]);
        let shared = statements.intern_context(second);
        assert!(Arc::ptr_eq(
            &shared,
            &statements.intern_context(ParseContext::of(Some("a"), &journal))
        ));
    }

    #[test]
    fn they_are_bounded_in_number_and_in_bytes() {
        let mut statements = Statements::default();
        let text = "x".repeat(BYTES_MAX / 4).leak();
        for id in 1..=4 {
            assert_eq!(statements.check_capacity(text.len()), Ok(()));
            statements.insert(id, statement(text));
        }
        assert_eq!(statements.check_capacity(1), Err(Full::Bytes));
        statements.remove(2);
        assert_eq!(statements.check_capacity(text.len()), Ok(()), "closing one makes room");
        statements.clear();
        for _ in 0..STATEMENTS_MAX {
            let id = statements.reserve();
            statements.insert(id, statement("SELECT 1"));
        }
        assert_eq!(statements.check_capacity(1), Err(Full::Statements));
    }

    #[test]
    fn closed_statements_are_available_to_a_replay_but_not_to_the_client() {
        let mut statements = Statements::default();
        let id = statements.reserve();
        statements.insert(id, statement("SELECT 1"));
        let closed = statements.remove(id).unwrap();
        assert!(statements.keep_closed(id, closed) && statements.get(id).is_none());
        let again = statements.reopen_closed();
        assert_eq!((&*again, statements.get(id).is_some()), (&[id][..], true));
        statements.close_again(&again);
        assert!(statements.get(id).is_none() && statements.reopen_closed() == [id]);
        statements.close_again(&again);
        statements.forget_closed();
        assert!(statements.reopen_closed().is_empty());
    }

    #[test]
    fn closed_statements_are_bounded() {
        let mut statements = Statements::default();
        let text = "x".repeat(CLOSED_BYTES_MAX / 2).leak();
        assert!(statements.keep_closed(1, statement(text)));
        assert!(!statements.keep_closed(2, statement(text)));
        assert!(statements.reopen_closed().is_empty() && statements.closed_bytes == 0);
    }

    #[test]
    fn ids_in_use_are_not_given_again() {
        let mut statements = Statements::default();
        statements.insert(1, statement("SELECT 1"));
        assert_eq!(statements.reserve(), 2);
        statements.next = LAST - 1;
        statements.insert(2, statement("SELECT 2"));
        assert_eq!(statements.reserve(), 3, "0 and the last one's name are no ids");
    }
}
