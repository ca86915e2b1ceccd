//! Variables whose value changes by itself, and assignments that the server does not report.

use super::{TRANSACTION_VARIABLES, Target, set_assignments};
use crate::sql::lex::{Dialect, Kind, Lexer};
use crate::sql::word::{is, is_any};

/// How a variable's value behaves after it is set. All but `Constant` are *volatile*: they change by themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VariableBehaviour {
    /// The same until it is set again, wherever it is set.
    Constant,
    /// `timestamp`: follows the clock, unless it was set to a fixed time.
    Clock,
    /// `insert_id`: applies only to the next row that gets a generated id.
    ForOneRow,
    /// `rand_seed1`: changes with each `RAND()`.
    Seed,
    /// `last_insert_id`: changes with each generated id.
    LastInsertId,
}

/// The state of the session's clock after `SET timestamp`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Clock {
    Running,
    Fixed,
    /// The text does not determine it.
    Unclear,
}

/// The kind of a variable's value, by its name.
pub(crate) fn behaviour_of(name: &[u8]) -> VariableBehaviour {
    if is(name, "TIMESTAMP") {
        VariableBehaviour::Clock
    } else if is(name, "INSERT_ID") {
        VariableBehaviour::ForOneRow
    } else if is_any(name, &["RAND_SEED1", "RAND_SEED2"]) {
        VariableBehaviour::Seed
    } else if is_any(name, &["LAST_INSERT_ID", "IDENTITY"]) {
        VariableBehaviour::LastInsertId
    } else {
        VariableBehaviour::Constant
    }
}

/// The effect of `SET timestamp`, taken from the text because the server reports a fixed time in either case.
pub(crate) fn clock(text: &[u8], dialect: Dialect) -> Clock {
    let set = set_assignments(text, dialect)
        .filter(|assignment| matches!(assignment.target, Target::Variable(name) if is(name, "TIMESTAMP")))
        .last();
    let Some(assignment) = set.filter(|assignment| assignment.literal) else {
        return Clock::Unclear;
    };
    if is(assignment.value, "DEFAULT") {
        return Clock::Running;
    }
    let number = std::str::from_utf8(assignment.value)
        .ok()
        .and_then(|value| value.parse::<f64>().ok());
    match number {
        Some(0.0) => Clock::Running,
        Some(_) => Clock::Fixed,
        None => Clock::Unclear,
    }
}

/// Names of the variables that a text sets as `@@name`, wherever in it. Servers report such a change only if it has a scope.
pub(crate) fn unscoped_assignments(text: &[u8], dialect: Dialect) -> impl Iterator<Item = &[u8]> {
    let mut lexer = Lexer::new(text, dialect);
    let mut follows = false;
    std::iter::from_fn(move || {
        loop {
            let token = lexer.next()?;
            let may_be_set = std::mem::replace(&mut follows, token.is("SET") || token.kind == Kind::Comma);
            if token.kind != Kind::SysVar || !may_be_set {
                continue;
            }
            let assigned = lexer
                .peek()
                .is_some_and(|next| next.kind == Kind::Assign || next.is_op(b'='));
            let name = token.text.get(2..).unwrap_or_default();
            let name = name
                .strip_prefix(b"`")
                .and_then(|name| name.strip_suffix(b"`"))
                .unwrap_or(name);
            if assigned && !name.contains(&b'.') && !is_any(name, &TRANSACTION_VARIABLES) {
                return Some(name);
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timestamp_is_fixed_only_by_an_explicit_time() {
        let of = |text: &str| clock(text.as_bytes(), Dialect::default());
        for text in [
            "SET timestamp=DEFAULT",
            "SET @@session.timestamp = 0",
            "SET timestamp=5, TIMESTAMP=0.0",
        ] {
            assert_eq!(of(text), Clock::Running, "{text}");
        }
        assert_eq!(of("SET timestamp=1000000000.5"), Clock::Fixed);
        for text in [
            "SET timestamp=@t",
            "SET timestamp=?",
            "CALL p()",
            "SET timestamp=1-1",
            "SET @timestamp=1",
        ] {
            assert_eq!(of(text), Clock::Unclear, "{text}");
        }
    }

    #[test]
    fn variables_without_a_scope_are_found_wherever_they_are_set() {
        let names = |text: &'static str| -> Vec<_> {
            let names = unscoped_assignments(text.as_bytes(), Dialect::default());
            names.map(|name| std::str::from_utf8(name).unwrap()).collect()
        };
        assert_eq!(names("SET @@sql_mode='', @@`x` := @@y, @a = @@z"), ["sql_mode", "x"]);
        assert_eq!(names("SELECT 1; BEGIN NOT ATOMIC SET @@a=1; END"), ["a"]);
        for text in [
            "SET @@session.a=1",
            "SET @@tx_isolation='SERIALIZABLE'",
            "SET a=@@b",
            "SELECT @@a=1",
        ] {
            assert!(names(text).is_empty(), "{text}");
        }
    }
}
