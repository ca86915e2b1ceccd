//! Searches a binlog for markers, to determine whether interrupted writes committed.
//!
//! Inputs: the wanted markers, each with a sequence number that precedes its write, and the events in order. Rule: a
//! marker is found when a later event group that contains it ends. A group could also contain the write without its
//! marker: rows logged without their statement's text or under the text of a trigger or function, a compressed
//! statement, or a gap. Each such group is recorded as an `AmbiguousGroup`. Invariant: a marker's absence proves that
//! the write did not commit only if `ambiguity_between` returns `None`.

use std::collections::BTreeMap;

use quorate_binlog::GtidEvent;

use super::event::{Event, Reader};
use super::tally::StatementRows;
use crate::recover::marker::{Marker, TargetTable};
use crate::recover::words::Words;
use crate::wire::packet::Malformed;

/// The replication domain of all writes.
const DOMAIN: u32 = 0;
/// Most ambiguous groups recorded individually.
const AMBIGUOUS_GROUPS_MAX: usize = 1024;
/// Most tables recorded for one ambiguous group. With more, it counts as writing any table.
const TABLES_MAX: usize = 16;

const UNANNOTATED: &str = "a transaction in the binlog does not carry its statements' texts \
                           (binlog_annotate_row_events, replicate_annotate_row_events and binlog_format=ROW must be on everywhere)";
const COMPRESSED: &str = "a statement in the binlog is compressed";
const HIDDEN_BY_TRIGGER: &str =
    "a trigger or a function wrote first, and its text is in the binlog in place of the statement's";
const INCIDENT: &str = "the binlog has a gap";

/// The group in which a marker was found.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MarkerMatch {
    /// Sequence number of the group.
    pub(crate) seq: u64,
    /// Whether the group committed atomically.
    pub(crate) transactional: bool,
    /// The statement with the marker; `None` if the group has several.
    pub(crate) logged: Option<LoggedAs>,
    /// Whether the marker also appears in a later group.
    pub(crate) is_repeated: bool,
}

/// How a statement is logged.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LoggedAs {
    /// As rows.
    Rows(StatementRows),
    /// As text.
    Text {
        /// The error code with which it ended after taking partial effect, or 0.
        error: u16,
        /// The affected-row count to report for this DDL statement.
        affected: u64,
    },
}

/// One search through a binlog.
#[derive(Debug)]
pub(crate) struct BinlogSearch {
    /// Each marker, and the sequence number above which to search for it.
    wanted: BTreeMap<Marker, u64>,
    found: BTreeMap<Marker, MarkerMatch>,
    reader: Reader,
    /// The open group; `None` if it is in another domain.
    group: Option<GtidEvent>,
    /// The annotated statement whose rows come next.
    statement: Option<Statement>,
    /// That statement's marker and row counts, if the marker is wanted.
    current: Option<(Marker, StatementRows)>,
    /// Wanted markers in the open group, recorded when it commits.
    pending: Vec<(Marker, LoggedAs)>,
    /// Tables of the open group's unmarked statements that may be a trigger's or function's, logged in place of a
    /// marked one.
    possibly_hidden_tables: Vec<TargetTable>,
    /// Tables of the open group whose rows have no annotation.
    unannotated_tables: Vec<TargetTable>,
    /// Whether the open group contains any session's marker, which identifies its writer.
    has_marker: bool,
    ambiguous_groups: Vec<AmbiguousGroup>,
    last_seq: u64,
}

/// A statement whose annotation precedes its rows.
#[derive(Debug)]
struct Statement {
    has_marker: bool,
    /// The tables that it opened for writing.
    tables: Vec<TargetTable>,
}

/// A group that may contain a write whose marker is not in the binlog.
#[derive(Debug)]
struct AmbiguousGroup {
    seq: u64,
    why: &'static str,
    /// The group matters only to a write on one of these tables.
    tables: Vec<TargetTable>,
}

impl BinlogSearch {
    /// A search for these markers, each above its sequence number.
    pub(crate) fn new(wanted: impl IntoIterator<Item = (Marker, u64)>) -> Self {
        Self {
            wanted: wanted.into_iter().collect(),
            found: BTreeMap::new(),
            reader: Reader::default(),
            group: None,
            statement: None,
            current: None,
            pending: Vec::new(),
            possibly_hidden_tables: Vec::new(),
            unannotated_tables: Vec::new(),
            has_marker: false,
            ambiguous_groups: Vec::new(),
            last_seq: 0,
        }
    }

    /// Processes the next event. `truncated` means that `bytes` is only its beginning.
    ///
    /// # Errors
    /// The event is malformed.
    pub(crate) fn process_event(&mut self, bytes: &[u8], truncated: bool) -> Result<(), Malformed> {
        match self.reader.read(bytes)? {
            Event::Gtid(group) => self.begin(group),
            Event::Annotation(text) => {
                let has_marker = Marker::leading(text).is_some();
                self.has_marker |= has_marker;
                self.statement = Some(Statement {
                    has_marker,
                    tables: Vec::new(),
                });
                let marker = self.wanted_in(text);
                self.current = marker.map(|marker| (marker, StatementRows::of(text)));
            }
            Event::Table(table) => {
                let target = TargetTable::named(table.name);
                match &mut self.statement {
                    Some(statement) => statement.open(target),
                    None if self.unannotated_tables.len() <= TABLES_MAX => self.unannotated_tables.push(target),
                    None => {}
                }
                if let Some((_, tally)) = &mut self.current {
                    tally.add_table(&table);
                }
            }
            Event::Rows(rows) => {
                if let Some((_, tally)) = &mut self.current {
                    tally.count(&rows, truncated);
                }
                if rows.ends_statement {
                    self.end_statement();
                }
            }
            Event::Query { text, error } => self.query(text, error),
            Event::CompressedQuery => self.record_ambiguity(COMPRESSED, vec![TargetTable::ANY]),
            Event::Incident => self.record_ambiguity(INCIDENT, vec![TargetTable::ANY]),
            Event::Commit => self.commit(true),
            Event::Other => {}
        }
        Ok(())
    }

    /// The sequence number of the last group seen.
    pub(crate) const fn last_seq(&self) -> u64 {
        self.last_seq
    }

    /// The group in which `marker` was found, if any.
    pub(crate) fn found(&self, marker: Marker) -> Option<&MarkerMatch> {
        self.found.get(&marker)
    }

    /// Why a marker's absence between `after` and `until`, both exclusive, is inconclusive for a write to `target`;
    /// `None` if it is conclusive.
    pub(crate) fn ambiguity_between(&self, after: u64, until: u64, target: TargetTable) -> Option<&'static str> {
        let is_relevant = |group: &&AmbiguousGroup| {
            let is_within = after < group.seq && group.seq < until;
            is_within && group.tables.iter().any(|table| target.may_be(*table))
        };
        let group = self.ambiguous_groups.iter().find(is_relevant);
        // If the list is full, unrecorded ambiguous groups may be anywhere above its last entry.
        let last_seq = self.ambiguous_groups.get(AMBIGUOUS_GROUPS_MAX.saturating_sub(1));
        group
            .or_else(|| last_seq.filter(|last_seq| last_seq.seq < until))
            .map(|group| group.why)
    }

    fn wanted_in(&self, text: &[u8]) -> Option<Marker> {
        let marker = Marker::leading(text)?;
        let after = self.wanted.get(&marker)?;
        self.group.filter(|group| group.gtid.seq > *after).map(|_| marker)
    }

    /// Starts a group, and discards the previous one if it never committed.
    fn begin(&mut self, group: GtidEvent) {
        self.statement = None;
        self.current = None;
        self.pending.clear();
        self.possibly_hidden_tables.clear();
        self.unannotated_tables.clear();
        self.has_marker = false;
        self.group = (group.gtid.domain == DOMAIN).then_some(group);
        self.last_seq = self.group.map_or(self.last_seq, |group| group.gtid.seq);
    }

    fn end_statement(&mut self) {
        // Triggers and functions may not write their caller's table, so a statement logged in place of its caller has
        // at least two.
        if let Some(statement) = self.statement.take()
            && !statement.has_marker
            && statement.tables.len() > 1
            && self.possibly_hidden_tables.len() <= TABLES_MAX
        {
            self.possibly_hidden_tables.extend(statement.tables);
        }
        if let Some((marker, tally)) = self.current.take() {
            self.pending.push((marker, LoggedAs::Rows(tally)));
        }
    }

    fn query(&mut self, text: &[u8], error: u16) {
        match text {
            b"COMMIT" => self.commit(true),
            // Only a group that could not be rolled back completely is logged with ROLLBACK.
            b"ROLLBACK" => self.commit(false),
            _ => {
                if let Some(marker) = self.wanted_in(text) {
                    let affected = ddl_affected_rows(text);
                    self.pending.push((marker, LoggedAs::Text { error, affected }));
                }
                if self.group.is_some_and(GtidEvent::is_standalone) {
                    self.commit(true);
                }
            }
        }
    }

    /// Ends the open group; `complete` is false after ROLLBACK. The first group with a marker counts, because a session
    /// sends nothing more until it has its verdict.
    fn commit(&mut self, complete: bool) {
        let Some(group) = self.group else {
            return;
        };
        let possibly_hidden_tables = std::mem::take(&mut self.possibly_hidden_tables);
        let unannotated_tables = std::mem::take(&mut self.unannotated_tables);
        // A group belongs to one session, so any marker in it identifies the writer of all its statements.
        if !self.has_marker {
            for (why, mut tables) in [
                (HIDDEN_BY_TRIGGER, possibly_hidden_tables),
                (UNANNOTATED, unannotated_tables),
            ] {
                if tables.len() > TABLES_MAX {
                    tables = vec![TargetTable::ANY];
                }
                if !tables.is_empty() {
                    self.record_ambiguity(why, tables);
                }
            }
        }
        for (marker, logged) in self.pending.drain(..) {
            match self.found.get_mut(&marker) {
                Some(found) if found.seq == group.gtid.seq => found.logged = None,
                Some(found) => found.is_repeated = true,
                None => {
                    let found = MarkerMatch {
                        seq: group.gtid.seq,
                        transactional: complete && group.is_transactional(),
                        logged: Some(logged),
                        is_repeated: false,
                    };
                    self.found.insert(marker, found);
                }
            }
        }
    }

    fn record_ambiguity(&mut self, why: &'static str, tables: Vec<TargetTable>) {
        let seq = self.last_seq;
        if self.group.is_some() && self.ambiguous_groups.len() < AMBIGUOUS_GROUPS_MAX {
            self.ambiguous_groups.push(AmbiguousGroup { seq, why, tables });
        }
    }
}

impl Statement {
    fn open(&mut self, table: TargetTable) {
        // Keep one more than the limit, so that the overflow can be detected.
        if self.tables.len() <= TABLES_MAX {
            self.tables.push(table);
        }
    }
}

/// The affected-row count of a DDL statement: 1 for `CREATE DATABASE`, as the server reports, and otherwise 0.
fn ddl_affected_rows(text: &[u8]) -> u64 {
    let mut words = Words::of(text);
    let creates = words.next().is_some_and(|word| word.is("CREATE"));
    let database = words
        .next()
        .is_some_and(|word| word.is("DATABASE") || word.is("SCHEMA"));
    u64::from(creates && database)
}

#[cfg(test)]
#[path = "binlog_search_test.rs"]
mod tests;
