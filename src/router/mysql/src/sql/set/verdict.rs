//! Classifies a whole `SET` statement. `SET STATEMENT … FOR` contains a statement, so this module and
//! [`crate::sql::classify`] call each other.

use super::{Target, set_assignments};
use crate::sql::classify::statement;
use crate::sql::decision::{Decision, UNKNOWN};
use crate::sql::lex::{Kind, Lexer};
use crate::sql::scan::Scan;
use crate::sql::verdict::{Class, Facts, WriteKind};
use crate::sql::word::{is, is_any, key};

/// Session variables that decide whether and how a statement is in the binlog.
const BINLOGGING: [&str; 7] = [
    "SQL_LOG_BIN",
    "BINLOG_ANNOTATE_ROW_EVENTS",
    "BINLOG_FORMAT",
    "SKIP_REPLICATION",
    "GTID_DOMAIN_ID",
    "GTID_SEQ_NO",
    "SERVER_ID",
];

/// Classifies the text after `SET`.
pub(in crate::sql) fn classify<'a>(lexer: &mut Lexer<'a>, scan: &mut Scan<'a>) -> Decision<'a> {
    if lexer.eat("STATEMENT") {
        return for_statement(lexer, scan);
    }
    let mut set_kind = SetKind::Nothing;
    let mut reads = false;
    for assignment in set_assignments(lexer.text(), lexer.dialect()) {
        reads |= Lexer::new(assignment.value, lexer.dialect()).any(|token| token.kind == Kind::UserVar);
        match assignment.target {
            Target::Variable(name) if is_any(name, &BINLOGGING) => scan.facts.add(Facts::CHANGES_BINLOGGING),
            Target::Variable(name) if is(name, "AUTOCOMMIT") => scan.facts.add(Facts::SETS_AUTOCOMMIT),
            // The causal targets are the router's own variables, `@quorate_causal_reads` and `@quorate_token`.
            Target::User(_) | Target::CausalReads | Target::CausalPosition => {
                scan.facts.add(Facts::SETS_USER_VARIABLES);
            }
            _ => {}
        }
        set_kind = set_kind.max(SetKind::of(&assignment.target));
    }
    if !reads {
        scan.facts.remove(Facts::READS_USER_VARIABLES);
    }
    match set_kind {
        SetKind::Nothing | SetKind::Unknown => UNKNOWN,
        SetKind::Session => (Class::Session, "sets session state"),
        SetKind::NextTransaction => (Class::SetNextTransaction, "for the next transaction alone"),
        SetKind::Global => (Class::SetGlobal, "sets a global variable: on the primary alone"),
        SetKind::Account => (Class::SetPassword, "changes an account"),
    }
}

/// The kind of a whole `SET`: the maximum over its parts.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum SetKind {
    #[default]
    Nothing,
    Session,
    NextTransaction,
    Global,
    Account,
    Unknown,
}

impl SetKind {
    const fn of(target: &Target<'_>) -> Self {
        match target {
            Target::Variable(_)
            | Target::User(_)
            | Target::Names
            | Target::Charset
            | Target::Role
            | Target::Transaction
            | Target::CausalReads
            | Target::CausalPosition => Self::Session,
            Target::NextTransaction | Target::NextVariable(_) => Self::NextTransaction,
            Target::Global(_) | Target::GlobalTransaction => Self::Global,
            Target::Account => Self::Account,
            Target::Unknown => Self::Unknown,
        }
    }
}

/// The variables that determine a new row's id.
const AUTO_INCREMENT_VARIABLES: [&str; 4] = [
    "INSERT_ID",
    "LAST_INSERT_ID",
    "AUTO_INCREMENT_INCREMENT",
    "AUTO_INCREMENT_OFFSET",
];

/// Classifies `SET STATEMENT … FOR statement` as the inner statement. A write whose variables may keep it out of the
/// binlog or change its generated ids becomes `WriteKind::Other`, because its outcome could not be determined after a
/// failover.
fn for_statement<'a>(lexer: &mut Lexer<'a>, scan: &mut Scan<'a>) -> Decision<'a> {
    scan.facts.add(Facts::SET_STATEMENT);
    let mut is_untraceable = false;
    let mut check_variable =
        |name: &[u8]| is_untraceable |= is_any(name, &BINLOGGING) || is_any(name, &AUTO_INCREMENT_VARIABLES);
    if !lexer.any(|token| {
        token.name().into_iter().for_each(&mut check_variable);
        token.is("FOR")
    }) {
        return UNKNOWN;
    }
    while lexer.peek().is_some_and(|token| token.kind == Kind::Open) {
        lexer.next();
    }
    let Some(verb) = lexer
        .next()
        .filter(|token| token.kind == Kind::Word && !token.is("SET"))
    else {
        return UNKNOWN;
    };
    // `key` packs the verb's first eight letters into the integer by which verbs are compared.
    match statement(key(verb.text), lexer, scan) {
        (Class::Write(WriteKind::Dml(_) | WriteKind::DmlReturning(_)), _) if is_untraceable => {
            (Class::Write(WriteKind::Other), "changes data under SET STATEMENT")
        }
        decision => decision,
    }
}
