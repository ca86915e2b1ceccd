//! One pass over all tokens, which collects the facts about a statement that do not depend on its verb.

use super::digest::DigestBuilder;
use super::functions::{self, CallEffect};
use super::hint::{self, Hint};
use super::lex::{Charset, Dialect, Kind, Lexer, Token};
use super::schemas::{PER_CONNECTION_REASON, TableScope, table_scope};
use super::variables;
use super::verdict::Facts;
use super::word::{constant, is, key};

/// The facts about a statement that do not depend on its verb, which is its first keyword.
#[derive(Debug, Default)]
pub(super) struct Scan<'a> {
    /// The statement's effects and dependencies.
    pub(super) facts: Facts,
    /// The first reason why a read must run on the primary.
    pub(super) primary: Option<&'static str>,
    /// The first reason why a read must run where the previous statement ran.
    pub(super) previous_server_reason: Option<&'static str>,
    /// The key of the first word, ignoring leading parentheses. A word's key is its first eight letters, case-folded
    /// and packed into an integer.
    pub(super) verb: u64,
    /// How often the word `FROM` occurs.
    pub(super) from_count: u32,
    /// Calls `CONNECTION_ID()`.
    pub(super) connection_id: bool,
    /// Tokens follow a semicolon.
    pub(super) is_multi_statement: bool,
    /// Servers may read the text differently.
    pub(super) is_ambiguous: bool,
    /// No token at all.
    pub(super) empty: bool,
    /// The first comment, if it is a hint.
    pub(super) hint: Option<Hint<'a>>,
    /// The hash of the statement's digest.
    pub(super) digest: u64,
}

/// Scans the whole text.
#[inline]
pub(super) fn scan(text: &[u8], dialect: Dialect) -> Scan<'_> {
    let mut lexer = Lexer::new(text, dialect);
    let mut scanner = Scanner::new();
    for token in lexer.by_ref() {
        scanner.push(token);
        if dialect.charset != Charset::Utf8 && token.kind != Kind::Text && !token.text.is_ascii() {
            scanner.found.is_ambiguous = true;
        }
    }
    let mut found = scanner.found;
    found.is_ambiguous |= lexer.is_ambiguous || (dialect.charset == Charset::MultiByte && !text.is_ascii());
    found.empty = scanner.last1.kind == Kind::Semicolon && !found.is_multi_statement && found.verb == 0;
    found.hint = lexer.comment.and_then(hint::parse);
    found.digest = scanner.digest_builder.finish();
    found
}

/// A previous token, reduced to the fields that later tokens need.
#[derive(Debug, Clone, Copy)]
struct PreviousToken<'a> {
    kind: Kind,
    key: u64,
    text: &'a [u8],
}

const NOTHING: PreviousToken<'static> = PreviousToken {
    kind: Kind::Semicolon,
    key: 0,
    text: &[],
};

#[derive(Debug)]
struct Scanner<'a> {
    found: Scan<'a>,
    /// Whether a semicolon has followed a statement.
    semicolon: bool,
    /// The select that follows the list of a `WITH`, or the rows of an `INSERT`, have begun.
    in_main_clause: bool,
    depth: u32,
    /// The last token, the one before it, the one before that.
    last1: PreviousToken<'a>,
    last2: PreviousToken<'a>,
    last3: PreviousToken<'a>,
    digest_builder: DigestBuilder<()>,
}

const DUMPFILE: u64 = constant("DUMPFILE");
const OUTFILE: u64 = constant("OUTFILE");
const SELECT: u64 = constant("SELECT");
const CREATE: u64 = constant("CREATE");
const DROP: u64 = constant("DROP");
const FOR: u64 = constant("FOR");
const FROM: u64 = constant("FROM");
const IN: u64 = constant("IN");
const INTO: u64 = constant("INTO");
const MODE: u64 = constant("MODE");
const IS: u64 = constant("IS");
const ISNULL: u64 = constant("ISNULL");
const NEXT: u64 = constant("NEXT");
const NEXTVAL: u64 = constant("NEXTVAL");
const CURRVAL: u64 = constant("CURRVAL");
const NULL: u64 = constant("NULL");
const PREVIOUS: u64 = constant("PREVIOUS");
const PROCEDUR: u64 = constant("PROCEDUR");
const RECURSIV: u64 = constant("RECURSIV");
const REPLACE: u64 = constant("REPLACE");
const RETURNIN: u64 = constant("RETURNIN");
const SET: u64 = constant("SET");
const VALUES: u64 = constant("VALUES");
const INSERT: u64 = constant("INSERT");
const SHARE: u64 = constant("SHARE");
const SQL_CALC: u64 = constant("SQL_CALC");
const TEMPORAR: u64 = constant("TEMPORAR");
const UPDATE: u64 = constant("UPDATE");
const VALUE: u64 = constant("VALUE");
const WITH: u64 = constant("WITH");

impl<'a> Scanner<'a> {
    fn new() -> Self {
        Self {
            found: Scan::default(),
            semicolon: false,
            in_main_clause: false,
            depth: 0,
            last1: NOTHING,
            last2: NOTHING,
            last3: NOTHING,
            digest_builder: DigestBuilder::default(),
        }
    }

    #[inline]
    fn push(&mut self, token: Token<'a>) {
        let key = if matches!(token.kind, Kind::Word) {
            key(token.text)
        } else {
            0
        };
        self.digest_builder.push(&token, key);
        if self.last1.kind == Kind::Dot {
            match table_scope(self.last2.text, token.text) {
                TableScope::Data => {}
                TableScope::Server => self.primary("describes the primary"),
                TableScope::Connection => self.call(CallEffect::PreviousServer(PER_CONNECTION_REASON)),
            }
        }
        if self.semicolon && token.kind != Kind::Semicolon {
            self.found.is_multi_statement = true;
        }
        match token.kind {
            Kind::Word => self.word(&token, key),
            Kind::Open => {
                self.open();
                self.depth = self.depth.saturating_add(1);
            }
            Kind::Close => self.depth = self.depth.saturating_sub(1),
            Kind::UserVar => {
                let target = self.last1.kind == Kind::Word && self.last1.key == INTO;
                self.found.facts.add(if target {
                    Facts::SETS_USER_VARIABLES
                } else {
                    Facts::READS_USER_VARIABLES
                });
            }
            Kind::SysVar => {
                let name = token.text.get(2..).unwrap_or_default();
                self.found.facts.add(variables::facts(name));
                self.call(functions::system_variable(name));
            }
            Kind::Assign if self.last1.kind == Kind::UserVar => {
                self.found.facts.add(Facts::SETS_USER_VARIABLES);
                self.primary("assigns a user variable");
            }
            Kind::Semicolon => self.semicolon = self.found.verb != 0,
            _ => {}
        }
        self.last3 = self.last2;
        self.last2 = self.last1;
        self.last1 = PreviousToken {
            kind: token.kind,
            key,
            text: token.text,
        };
    }

    #[inline]
    fn word(&mut self, token: &Token<'a>, key: u64) {
        if self.found.verb == 0 {
            self.found.verb = key;
            return;
        }
        let previous_key = self.last1.key;
        match key {
            SELECT if self.depth == 0 => self.in_main_clause = true,
            SET | VALUE | VALUES if self.depth == 0 && self.inserts() => self.in_main_clause = true,
            OUTFILE | DUMPFILE if previous_key == INTO => self.mark_may_write(),
            FROM => self.found.from_count = self.found.from_count.saturating_add(1),
            INTO => self.primary("SELECT … INTO"),
            UPDATE if previous_key == FOR => self.primary("SELECT … FOR UPDATE"),
            SHARE if previous_key == FOR => self.primary("SELECT … FOR SHARE"),
            MODE if previous_key == SHARE => self.primary("SELECT … LOCK IN SHARE MODE"),
            FOR if previous_key == VALUE && self.last2.key == NEXT => self.call(CallEffect::NextSequenceValue),
            FOR if previous_key == VALUE && self.last2.key == PREVIOUS => self.primary("the last value of a sequence"),
            NEXTVAL if self.last1.kind == Kind::Dot => self.call(CallEffect::NextSequenceValue),
            CURRVAL if self.last1.kind == Kind::Dot => self.primary("the last value of a sequence"),
            PROCEDUR if is(token.text, "PROCEDURE") => self.primary("SELECT … PROCEDURE"),
            SQL_CALC if is(token.text, "SQL_CALC_FOUND_ROWS") => self.found.facts.add(Facts::CALCULATES_FOUND_ROWS),
            NULL if previous_key == IS => self.found.facts.add(Facts::TESTS_IS_NULL),
            ISNULL => self.found.facts.add(Facts::TESTS_IS_NULL),
            TEMPORAR if previous_key == DROP => self.found.facts.add(Facts::DROPS_TEMPORARY),
            TEMPORAR if previous_key == CREATE || previous_key == REPLACE => {
                self.found.facts.add(Facts::CREATES_TEMPORARY);
            }
            RETURNIN if is(token.text, "RETURNING") => self.found.facts.add(Facts::RETURNING),
            _ => {}
        }
    }

    /// Checks whether an opening parenthesis starts a function call.
    #[inline]
    fn open(&mut self) {
        match self.last1.kind {
            Kind::Word if self.last2.kind == Kind::Dot => {
                self.call(CallEffect::Writes("calls a stored or unknown function"));
            }
            Kind::Word if !self.names_columns() && self.last1.key != IN => {
                self.call(functions::lookup(self.last1.text));
            }
            Kind::Quoted if !self.names_columns() => {
                self.call(CallEffect::Writes("calls a stored or unknown function"));
            }
            _ => {}
        }
    }

    /// Whether the last name is one that a list of columns follows: `WITH name (a, b) AS`, `MATCH … AGAINST (`,
    /// `JSON_TABLE(…, 'path' COLUMNS (`.
    fn names_columns(&self) -> bool {
        let word = self.last1.text;
        match self.last2.kind {
            Kind::Word => matches!(self.last2.key, WITH | RECURSIV),
            Kind::Comma => {
                self.found.verb == WITH && !self.in_main_clause && self.depth == 0 && self.last3.kind == Kind::Close
            }
            Kind::Close => is(word, "AGAINST"),
            Kind::Text => is(word, "COLUMNS"),
            _ => false,
        }
    }

    fn call(&mut self, call: CallEffect) {
        match call {
            CallEffect::Plain => {}
            CallEffect::Primary(why) => self.primary(why),
            CallEffect::Writes(why) => {
                if self.in_main_clause || self.depth > 0 || !self.inserts() {
                    self.found.facts.add(Facts::CALLS_ROUTINE);
                }
                self.mark_may_write();
                self.primary(why);
            }
            CallEffect::NextSequenceValue => {
                self.found.facts.add(Facts::MAY_WRITE);
                self.found.facts.add(Facts::TAKES_SEQUENCE_VALUES);
                self.primary("takes a value of a sequence");
            }
            CallEffect::PreviousServer(why) => {
                self.found.previous_server_reason = self.found.previous_server_reason.or(Some(why));
            }
            CallEffect::TakesLock => {
                self.found.facts.add(Facts::TAKES_USER_LOCK);
                self.primary("takes a user lock");
            }
            CallEffect::ReleasesLock => {
                self.found.facts.add(Facts::RELEASES_USER_LOCK);
                self.primary("releases a user lock");
            }
            CallEffect::ConnectionId => self.found.connection_id = true,
        }
    }

    const fn inserts(&self) -> bool {
        matches!(self.found.verb, INSERT | REPLACE)
    }

    fn mark_may_write(&mut self) {
        self.found.facts.add(Facts::MAY_WRITE);
        self.found.facts.add(Facts::MAY_WRITE_BEYOND_SEQUENCES);
    }

    fn primary(&mut self, why: &'static str) {
        self.found.primary = self.found.primary.or(Some(why));
    }
}
