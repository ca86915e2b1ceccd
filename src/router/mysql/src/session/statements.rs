//! The statements that a session has prepared, under ids of the router, so that any server can run them.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use thiserror::Error;

use super::journal::Journal;
use super::needs::Needs;
use crate::wire::checksum::Checksum;

/// What clients send to mean "the one that I prepared last".
const LAST: u32 = u32::MAX;
/// Most that are kept; a server's own default for all its sessions together is 16,382.
const STATEMENTS_MAX: usize = 16_382;
/// Most bytes of all texts together, so that a session's memory is bounded: a kilobyte for each of that many. The types of
/// parameters take no more than the texts again, since each `?` stands in one.
const BYTES_MAX: usize = 16 * 1024 * 1024;

/// Most bytes of texts that are kept of statements after they were closed.
const CLOSED_BYTES_MAX: usize = 1024 * 1024;
/// What a closed statement costs beside its text.
const CLOSED_OVERHEAD: usize = 256;

/// What a text means depends on these settings; keys of the journal.
const MEANING: [&str; 4] = [
    "var:sql_mode",
    "var:character_set_client",
    "var:character_set_connection",
    "var:collation_connection",
];

/// What a text is read under: servers keep that with the statement, and whoever prepares it again must bring it about.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Context {
    /// The default database.
    pub(crate) database: Option<Box<str>>,
    settings: [Option<Box<str>>; MEANING.len()],
}

impl Context {
    /// As the session stands.
    pub(crate) fn of(database: Option<&str>, journal: &Journal) -> Self {
        Self {
            database: database.map(Box::from),
            settings: MEANING.map(|key| journal.sql(key).map(Box::from)),
        }
    }

    /// The statements that lead from `self` to `other`, but for the default database.
    pub(crate) fn settings_for<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a str> {
        let pairs = self.settings.iter().zip(&other.settings).zip(MEANING);
        pairs
            .filter(|((from, to), _)| from != to)
            .filter_map(|((_, to), key)| match to {
                Some(sql) => Some(&**sql),
                None if key == "var:sql_mode" => Some("SET SESSION sql_mode=DEFAULT"),
                // It came with the login, and is the new connection's as well.
                None => None,
            })
    }
}

/// A prepared statement.
#[derive(Debug)]
pub(crate) struct Statement {
    /// As the client sent it.
    pub(crate) text: Bytes,
    /// What it was prepared under; most statements of a session share it.
    pub(crate) context: Arc<Context>,
    /// Where it may run.
    pub(crate) needs: Needs,
    /// Number of parameters.
    pub(crate) parameters: u16,
    /// Types of the parameters, as the client has last sent them; it sends them again only when they change.
    pub(crate) types: Option<Box<[u8]>>,
    /// Grows with each change of `types`.
    pub(crate) types_version: u32,
    /// Checksum of the definitions of its columns that the client was told last; only of clients that servers do not tell again
    /// (`CACHE_METADATA`), and of statements with columns.
    pub(crate) columns: Option<u128>,
    /// Parameters were sent in pieces, or a cursor is open: the next command for it must go to the same server.
    pub(crate) held: bool,
    /// That server was lost, and the client does not know it yet.
    pub(crate) cut_off: bool,
}

impl Statement {
    /// Takes up the types that a client has sent.
    pub(crate) fn bind(&mut self, types: &[u8]) {
        if self.types.as_deref() != Some(types) {
            self.types = Some(types.into());
            self.types_version = self.types_version.wrapping_add(1).max(1);
        }
    }
}

/// All of a session.
#[derive(Debug, Default)]
pub(crate) struct Statements {
    by_id: BTreeMap<u32, Statement>,
    context: Arc<Context>,
    /// Closed by the client, but perhaps executed in the open transaction: another primary needs them to replay it.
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

/// What a server knows of one of them.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct OnServer {
    /// The server's id.
    pub(crate) id: u32,
    /// Version of the types that it was told; 0 for none.
    pub(crate) types_version: u32,
    /// Checksum of the definitions of columns that it has told last, as it thinks to the client.
    pub(crate) columns: Option<u128>,
    /// Those definitions, if the client lacks them.
    pub(crate) owed: Box<[u8]>,
}

impl OnServer {
    /// Just prepared, with these definitions of columns, for a client that was told `told`.
    pub(crate) fn new(id: u32, definitions: Vec<u8>, told: Option<u128>) -> Self {
        let columns = columns(&definitions);
        let lacks = told.is_some() && told != columns;
        Self {
            id,
            types_version: 0,
            columns,
            owed: if lacks { definitions.into() } else { Box::default() },
        }
    }

    /// Whether the server would leave out, of what it has told, what the client has heard otherwise since.
    pub(crate) fn misleads(&self, told: Option<u128>) -> bool {
        self.owed.is_empty() && told.is_some() && told != self.columns
    }
}

/// Checksum of definitions of columns; of none without any.
pub(crate) fn columns(definitions: &[u8]) -> Option<u128> {
    (!definitions.is_empty()).then(|| Checksum::of(definitions))
}

impl Statements {
    /// The id that the next one will get.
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

    /// Whether another one of so many bytes may be kept.
    pub(crate) fn room(&self, bytes: usize) -> Result<(), Full> {
        if self.by_id.len() >= STATEMENTS_MAX {
            Err(Full::Statements)
        } else if self.bytes.saturating_add(bytes) > BYTES_MAX {
            Err(Full::Bytes)
        } else {
            Ok(())
        }
    }

    /// One allocation for all that are prepared in a row under the same.
    pub(crate) fn share(&mut self, context: Context) -> Arc<Context> {
        if *self.context != context {
            self.context = Arc::new(context);
        }
        self.context.clone()
    }

    /// Keeps one under a reserved id.
    pub(crate) fn insert(&mut self, id: u32, statement: Statement) {
        self.last = id;
        self.bytes = self.bytes.saturating_add(statement.text.len());
        self.by_id.insert(id, statement);
    }

    /// Whether one must stay where it is.
    pub(crate) fn any_held(&self) -> bool {
        self.by_id.values().any(|statement| statement.held)
    }

    /// The server is lost that held some.
    pub(crate) fn cut_off(&mut self) {
        for statement in self.by_id.values_mut().filter(|statement| statement.held) {
            (statement.held, statement.cut_off) = (false, true);
        }
    }

    /// The id that a client means.
    pub(crate) const fn resolve(&self, id: u32) -> u32 {
        if id == LAST { self.last } else { id }
    }

    /// By id, as the client gave it.
    pub(crate) fn get(&self, id: u32) -> Option<&Statement> {
        self.by_id.get(&self.resolve(id))
    }

    /// By id, as the client gave it.
    pub(crate) fn get_mut(&mut self, id: u32) -> Option<&mut Statement> {
        let id = self.resolve(id);
        self.by_id.get_mut(&id)
    }

    /// Forgets one.
    pub(crate) fn remove(&mut self, id: u32) -> Option<Statement> {
        let id = self.resolve(id);
        let removed = self.by_id.remove(&id)?;
        self.bytes = self.bytes.saturating_sub(removed.text.len());
        Some(removed)
    }

    /// Keeps one that was removed until the open transaction ends. False if that would be too much.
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

    /// The transaction has ended.
    pub(crate) fn forget_closed(&mut self) {
        self.closed.clear();
        self.closed_bytes = 0;
    }

    /// Opens the closed ones again, for a replay; [`Self::close_again`] wants their ids.
    pub(crate) fn open_again(&mut self) -> Vec<u32> {
        let closed = std::mem::take(&mut self.closed);
        let ids = closed.keys().copied().collect();
        self.by_id.extend(closed);
        ids
    }

    /// Undoes [`Self::open_again`].
    pub(crate) fn close_again(&mut self, ids: &[u32]) {
        let statements = ids.iter().filter_map(|id| Some((*id, self.by_id.remove(id)?)));
        self.closed.extend(statements);
    }

    /// Forgets all.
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
            needs: Needs::UNKNOWN,
            parameters: 0,
            types: None,
            types_version: 0,
            columns: None,
            held: false,
            cut_off: false,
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
        let first = Context::of(Some("a"), &journal);
        journal.record("var:sql_mode", "SET SESSION sql_mode='ANSI'").unwrap();
        journal
            .record("var:wait_timeout", "SET SESSION wait_timeout=9")
            .unwrap();
        let second = Context::of(Some("a"), &journal);
        let sql = |from: &Context, to: &Context| from.settings_for(to).map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(sql(&first, &second), ["SET SESSION sql_mode='ANSI'"]);
        assert_eq!(sql(&second, &first), ["SET SESSION sql_mode=DEFAULT"]);
        let shared = statements.share(second);
        assert!(Arc::ptr_eq(
            &shared,
            &statements.share(Context::of(Some("a"), &journal))
        ));
    }

    #[test]
    fn they_are_bounded_in_number_and_in_bytes() {
        let mut statements = Statements::default();
        let text = "x".repeat(BYTES_MAX / 4).leak();
        for id in 1..=4 {
            assert_eq!(statements.room(text.len()), Ok(()));
            statements.insert(id, statement(text));
        }
        assert_eq!(statements.room(1), Err(Full::Bytes));
        statements.remove(2);
        assert_eq!(statements.room(text.len()), Ok(()), "closing one makes room");
        statements.clear();
        for _ in 0..STATEMENTS_MAX {
            let id = statements.reserve();
            statements.insert(id, statement("SELECT 1"));
        }
        assert_eq!(statements.room(1), Err(Full::Statements));
    }

    #[test]
    fn a_replay_has_the_closed_ones_and_the_client_does_not() {
        let mut statements = Statements::default();
        let id = statements.reserve();
        statements.insert(id, statement("SELECT 1"));
        let closed = statements.remove(id).unwrap();
        assert!(statements.keep_closed(id, closed) && statements.get(id).is_none());
        let again = statements.open_again();
        assert_eq!((&*again, statements.get(id).is_some()), (&[id][..], true));
        statements.close_again(&again);
        assert!(statements.get(id).is_none() && statements.open_again() == [id]);
        statements.close_again(&again);
        statements.forget_closed();
        assert!(statements.open_again().is_empty());
    }

    #[test]
    fn closed_ones_are_bounded() {
        let mut statements = Statements::default();
        let text = "x".repeat(CLOSED_BYTES_MAX / 2).leak();
        assert!(statements.keep_closed(1, statement(text)));
        assert!(!statements.keep_closed(2, statement(text)));
        assert!(statements.open_again().is_empty() && statements.closed_bytes == 0);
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
