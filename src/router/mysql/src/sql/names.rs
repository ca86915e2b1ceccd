//! The names that a statement mentions, and the temporary tables of a session.
//!
//! A temporary table exists in one connection only. Finding the tables that a statement reads would need a parser,
//! whereas matching every name needs none and cannot miss a table. A column with the same name also sends the statement
//! to the primary, which is harmless.

use super::lex::{Dialect, Kind, Lexer};

/// Every name and word in the text, without quotes. Words inside strings, variables and comments are no names.
pub(crate) fn names(text: &[u8], dialect: Dialect) -> impl Iterator<Item = &[u8]> {
    Lexer::new(text, dialect).filter_map(|token| token.name())
}

/// Maximum number of tracked temporary tables. Beyond it, every statement counts as mentioning one.
const TABLES_MAX: usize = 64;

/// The temporary tables that a session's texts have created, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct TemporaryTables {
    names: Vec<Box<[u8]>>,
    overflowed: bool,
}

impl TemporaryTables {
    /// Records the names in a statement that creates or renames temporary tables: each one that follows `TABLE`,
    /// `EXISTS`, `SEQUENCE`, `TO`, `RENAME` or a dot.
    pub(crate) fn observe(&mut self, text: &[u8], dialect: Dialect) {
        let mut expects_table_name = false;
        let mut last: Option<&[u8]> = None;
        for token in Lexer::new(text, dialect) {
            if let Some(name) = token.name() {
                if expects_table_name && !precedes_table_name(name) {
                    last = Some(name);
                    self.add(name);
                }
                expects_table_name = token.kind == Kind::Word && precedes_table_name(name);
            } else {
                expects_table_name = token.kind == Kind::Dot && last.is_some();
            }
        }
    }

    fn add(&mut self, name: &[u8]) {
        let known = self.names.iter().any(|known| known.eq_ignore_ascii_case(name));
        if known {
            return;
        }
        if self.names.len() < TABLES_MAX {
            self.names.push(name.into());
        } else {
            self.overflowed = true;
        }
    }

    /// Whether the statement mentions a tracked table.
    pub(crate) fn mentioned_in(&self, text: &[u8], dialect: Dialect) -> bool {
        self.overflowed
            || (!self.names.is_empty()
                && names(text, dialect).any(|name| self.names.iter().any(|known| known.eq_ignore_ascii_case(name))))
    }

    /// Forgets all tables, after a session reset.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }
}

/// Words that a table's name follows where tables are created.
fn precedes_table_name(word: &[u8]) -> bool {
    super::word::is_any(word, &["TABLE", "TABLES", "EXISTS", "SEQUENCE", "TO", "RENAME"])
}

#[cfg(test)]
#[path = "names_test.rs"]
mod tests;
