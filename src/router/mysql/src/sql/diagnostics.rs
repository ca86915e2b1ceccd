//! Parses statements that only request diagnostics of the previous statement.

use super::hint::number;
use super::lex::{Dialect, Kind, Lexer};
use super::word::is;

/// A request for the previous statement's diagnostics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DiagnosticsQuery<'a> {
    /// `SHOW WARNINGS` or `SHOW ERRORS`, with its `LIMIT`.
    Conditions { only_errors: bool, offset: u64, limit: u64 },
    /// One number, and the name of its column.
    Counter(Counter, &'a [u8]),
}

/// A number that describes the previous statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Counter {
    RowCount,
    FoundRows,
    Warnings,
    Errors,
}

/// Parses a diagnostics query. Returns `None` for any other statement.
pub(crate) fn parse(text: &[u8], dialect: Dialect) -> Option<DiagnosticsQuery<'_>> {
    let mut lexer = Lexer::new(text, dialect);
    let query = if lexer.eat("SHOW") {
        show(&mut lexer)
    } else {
        lexer.eat("SELECT").then(|| select(&mut lexer))?
    };
    query.filter(|_| lexer.at_end())
}

fn show<'a>(lexer: &mut Lexer<'a>) -> Option<DiagnosticsQuery<'a>> {
    let counts = lexer.eat("COUNT");
    if counts && !lexer.by_ref().take(3).map(|token| token.text).eq([b"(", b"*", b")"]) {
        return None;
    }
    let only_errors = lexer.eat("ERRORS");
    if !only_errors && !lexer.eat("WARNINGS") {
        return None;
    }
    match (counts, only_errors) {
        (true, true) => return Some(DiagnosticsQuery::Counter(Counter::Errors, b"@@session.error_count")),
        (true, false) => return Some(DiagnosticsQuery::Counter(Counter::Warnings, b"@@session.warning_count")),
        (false, _) => {}
    }
    let (mut offset, mut limit) = (0, u64::MAX);
    if lexer.eat("LIMIT") {
        limit = number(lexer.next()?.text)?;
        if lexer.peek().is_some_and(|token| token.kind == Kind::Comma) {
            (offset, limit) = (limit, number(lexer.nth(1)?.text)?);
        }
    }
    Some(DiagnosticsQuery::Conditions {
        only_errors,
        offset,
        limit,
    })
}

fn select<'a>(lexer: &mut Lexer<'a>) -> Option<DiagnosticsQuery<'a>> {
    let start = lexer.rest().trim_ascii_start();
    let token = lexer.next()?;
    let name = token.text.rsplit(|byte| matches!(byte, b'.' | b'@')).next()?;
    let counter = match token.kind {
        Kind::Word if is(name, "ROW_COUNT") => Counter::RowCount,
        Kind::Word if is(name, "FOUND_ROWS") => Counter::FoundRows,
        Kind::SysVar if is(name, "WARNING_COUNT") => Counter::Warnings,
        Kind::SysVar if is(name, "ERROR_COUNT") => Counter::Errors,
        _ => return None,
    };
    if token.kind == Kind::Word && (lexer.next()?.kind, lexer.next()?.kind) != (Kind::Open, Kind::Close) {
        return None;
    }
    let mut column = start.get(..start.len().saturating_sub(lexer.rest().len()))?;
    if lexer.eat("AS") || !lexer.at_end() {
        column = lexer.next()?.name()?;
    }
    Some(DiagnosticsQuery::Counter(counter, column))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Option<DiagnosticsQuery<'_>> {
        parse(text.as_bytes(), Dialect::default())
    }

    #[test]
    fn statements_that_only_read_diagnostics_are_recognised() {
        let counter = |counter, column: &'static str| Some(DiagnosticsQuery::Counter(counter, column.as_bytes()));
        assert_eq!(
            parsed("select row_count( );"),
            counter(Counter::RowCount, "row_count( )")
        );
        assert_eq!(parsed("SELECT FOUND_ROWS() AS `n`"), counter(Counter::FoundRows, "n"));
        assert_eq!(
            parsed("SELECT @@session.warning_count w"),
            counter(Counter::Warnings, "w")
        );
        assert_eq!(
            parsed("SHOW COUNT(*) ERRORS"),
            counter(Counter::Errors, "@@session.error_count")
        );
        let conditions = DiagnosticsQuery::Conditions {
            only_errors: false,
            offset: 1,
            limit: 2,
        };
        assert_eq!(parsed("SHOW WARNINGS LIMIT 1, 2"), Some(conditions));
        for other in [
            "SELECT ROW_COUNT(), 1",
            "SELECT ROW_COUNT() + 1",
            "SHOW STATUS",
            "SHOW ERRORS x",
        ] {
            assert_eq!(parsed(other), None, "{other}");
        }
    }
}
