//! Classifies data changes and table locks.

use super::decision::{Decision, UNKNOWN};
use super::lex::Lexer;
use super::scan::Scan;
use super::verdict::{Class, Facts, Verb, WriteKind};
use super::word::constant;

// Verbs are compared by their first eight letters, packed into an integer.
const UPDATE: u64 = constant("UPDATE");
const DELETE: u64 = constant("DELETE");
const REPLACE: u64 = constant("REPLACE");
const LOAD: u64 = constant("LOAD");
const LOCK: u64 = constant("LOCK");
const UNLOCK: u64 = constant("UNLOCK");
const BACKUP: u64 = constant("BACKUP");

/// Classifies the text after the verb of a data change.
pub(super) fn change<'a>(verb: u64, lexer: &mut Lexer<'a>, scan: &Scan<'a>) -> Decision<'a> {
    let verb = match verb {
        UPDATE => Verb::Update,
        DELETE => Verb::Delete,
        REPLACE => Verb::Replace,
        LOAD => return load(lexer),
        _ => Verb::Insert,
    };
    let kind = if scan.facts.has(Facts::RETURNING) {
        WriteKind::DmlReturning(verb)
    } else {
        WriteKind::Dml(verb)
    };
    (Class::Write(kind), "changes data")
}

fn load<'a>(lexer: &mut Lexer<'a>) -> Decision<'a> {
    if !lexer.eat("DATA") && !lexer.eat("XML") {
        return (Class::Write(WriteKind::Other), "administers the server");
    }
    let _ = lexer.eat("LOW_PRIORITY") || lexer.eat("CONCURRENT");
    let local = lexer.eat("LOCAL");
    (Class::Write(WriteKind::Load { local }), "loads data")
}

/// Classifies the text after `LOCK`, `UNLOCK`, `BACKUP` or `FLUSH`.
pub(super) fn locks<'a>(verb: u64, lexer: &mut Lexer<'a>, scan: &mut Scan<'a>) -> Decision<'a> {
    let tables = |lexer: &mut Lexer<'_>| lexer.eat("TABLES") || lexer.eat("TABLE");
    match verb {
        LOCK if tables(lexer) => (Class::LockTables, "locks tables for this connection"),
        UNLOCK if tables(lexer) => (Class::UnlockTables, "unlocks tables"),
        BACKUP if lexer.eat("UNLOCK") => (Class::UnlockTables, "unlocks tables"),
        BACKUP => (Class::LockTables, "locks tables for this connection"),
        LOCK | UNLOCK => UNKNOWN,
        _ => {
            let _ = lexer.eat("NO_WRITE_TO_BINLOG") || lexer.eat("LOCAL");
            if tables(lexer) {
                if lexer.any(|token| token.is("READ") || token.is("EXPORT")) {
                    return (Class::LockTables, "locks tables for this connection");
                }
            } else if !lexer.eat("GLOBAL") && lexer.any(|token| token.is("STATUS")) {
                scan.facts.add(Facts::FLUSHES_STATUS);
            }
            (Class::Write(WriteKind::Other), "administers the server")
        }
    }
}
