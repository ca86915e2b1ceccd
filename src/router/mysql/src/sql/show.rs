//! Classifies `SHOW`. Most forms read replicated data; the others describe one server or one connection.
//!
//! The router answers `SHOW QUORATE …` itself.

use super::decision::{Decision, UNKNOWN, local};
use super::lex::{Kind, Lexer};
use super::scan::Scan;
use super::verdict::{Class, Facts, ShowQuorate};
use super::word::is_any;

/// Forms whose result is the same on every server, apart from replication lag. `INDEX` is included: its cardinalities
/// are estimates on any server, and its other columns come from the schema. Variables, engines, plugins and events are
/// excluded; events are disabled on replicas.
const READS: [&str; 26] = [
    "AUTHORS",
    "CHARACTER",
    "CHARSET",
    "COLLATION",
    "COLUMNS",
    "CONTRIBUTORS",
    "CREATE",
    "DATABASES",
    "FIELDS",
    "FULL",
    "FUNCTION",
    "GRANTS",
    "INDEX",
    "INDEXES",
    "KEYS",
    "LOCAL",
    "LOCALES",
    "PACKAGE",
    "PRIVILEGES",
    "PROCEDURE",
    "SCHEMAS",
    "SESSION",
    "STATUS",
    "TABLE",
    "TABLES",
    "TRIGGERS",
];

/// Classifies the text after `SHOW`.
pub(super) fn classify<'a>(lexer: &mut Lexer<'a>, scan: &mut Scan<'a>) -> Decision<'a> {
    let Some(first) = lexer.next() else {
        return UNKNOWN;
    };
    if first.is("QUORATE")
        && let Some(table) = quorate(lexer)
    {
        return local(table);
    }
    if first.is("PROCESSLIST") || first.is("FULL") && lexer.eat("PROCESSLIST") {
        scan.facts.add(Facts::LISTS_PROCESSES);
        return (Class::ReadPrimary, "merged with the lists of the replicas");
    }
    if is_any(first.text, &["WARNINGS", "ERRORS", "COUNT"]) {
        return (Class::ReadOnPreviousServer, "diagnostics of the last statement");
    }
    if is_any(first.text, &["PROFILE", "PROFILES"]) {
        return (Class::ReadOnPreviousServer, "profile of the last statements");
    }
    if let Some(why) = scan.primary.filter(|_| scan.facts.has(Facts::MAY_WRITE)) {
        return (Class::ReadPrimary, why);
    }
    if first.kind != Kind::Word || !is_any(first.text, &READS) {
        return (Class::ReadPrimary, "describes the primary, or is not known");
    }
    scoped(&first, lexer)
}

/// `SHOW [FULL|SESSION|LOCAL] …`.
fn scoped<'a>(first: &super::lex::Token<'a>, lexer: &mut Lexer<'a>) -> Decision<'a> {
    let next = lexer.peek();
    let next_is = |word: &str| next.is_some_and(|token| token.is(word));
    if first.is("CREATE") && next_is("EVENT") {
        return (Class::ReadPrimary, "events are disabled on replicas");
    }
    let session = first.is("SESSION") || first.is("LOCAL");
    if first.is("STATUS") || session && next_is("STATUS") {
        return (Class::ReadOnPreviousServer, "counters of one connection");
    }
    if session {
        return (Class::ReadPrimary, "many variables are server-specific");
    }
    (Class::Read, "only reads")
}

fn quorate(lexer: &mut Lexer<'_>) -> Option<ShowQuorate> {
    const TABLES: [(&str, ShowQuorate); 7] = [
        ("STATUS", ShowQuorate::Status),
        ("ROUTES", ShowQuorate::Routes),
        ("SESSIONS", ShowQuorate::Sessions),
        ("DIGESTS", ShowQuorate::Digests),
        ("SLOW", ShowQuorate::Slow),
        ("TOKEN", ShowQuorate::CausalPosition),
        ("PINS", ShowQuorate::Pins),
    ];
    let word = lexer.next()?;
    let table = TABLES
        .iter()
        .find_map(|(name, table)| word.is(name).then_some(*table))?;
    lexer.at_end().then_some(table)
}
