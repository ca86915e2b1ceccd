//! The names given with `--table`, `--database` and `--as`.

use std::fmt;

use quorate_model::backup::TableName;
use quorate_seaweedfs::store;
use quorate_sql::quote::{identifier, qualified};

use crate::{Error, Result};

/// The start of the names of the temporary schemas that restores load into.
pub const STAGING_PREFIX: &str = "quorate_restore_";
const RETAINED_SUFFIX: &str = "_old";
const SYSTEM_SCHEMAS: [&str; 5] = ["mysql", "information_schema", "performance_schema", "sys", "quorate"];
/// MariaDB's limit for identifiers.
const NAME_CHARS_MAX: usize = 64;

/// A database, or one of its tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Name {
    pub(super) schema: String,
    pub(super) table: Option<String>,
}

/// What to restore, and under which name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selection {
    pub(super) from: Name,
    pub(super) to: Name,
}

impl Selection {
    /// Selects a table. `to` equals `from` for a restore in place.
    pub fn table(from: &TableName, to: &TableName) -> Result<Self> {
        let name = |name: &TableName| Name {
            schema: name.database.clone(),
            table: Some(name.table.clone()),
        };
        Self::new(name(from), name(to))
    }

    /// Selects a database with its views, routines, triggers and events.
    pub fn database(from: &str, to: &str) -> Result<Self> {
        let name = |schema: &str| Name {
            schema: schema.to_owned(),
            table: None,
        };
        Self::new(name(from), name(to))
    }

    fn new(from: Name, to: Name) -> Result<Self> {
        if to.schema.eq_ignore_ascii_case(store::SCHEMA) {
            return Err(to.filer_metadata_error());
        }
        for name in [&from, &to] {
            name.table
                .iter()
                .chain([&name.schema])
                .try_for_each(|part| validate(part))?;
            let schema = name.schema.to_ascii_lowercase();
            if SYSTEM_SCHEMAS.contains(&schema.as_str()) || schema.starts_with(STAGING_PREFIX) {
                return Err(Error::invalid(format!(
                    "cannot restore {name}: the schema is reserved; only --new-tier restores system schemas"
                )));
            }
        }
        Ok(Self { from, to })
    }

    /// The names as a server with `lower_case_table_names=1` stores them.
    #[must_use]
    pub fn in_lower_case(mut self) -> Self {
        for Name { schema, table } in [&mut self.from, &mut self.to] {
            for name in table.iter_mut().chain([schema]) {
                // The server maps each character to one other, without regard to its neighbours.
                *name = name.chars().filter_map(|c| c.to_lowercase().next()).collect();
            }
        }
        self
    }

    /// Whether the result is a copy under another name, which must not act on the original's data.
    pub(super) fn is_copy(&self) -> bool {
        self.from != self.to
    }

    /// The name that a table of the backup gets.
    pub(super) fn new_name<'a>(&'a self, table: &'a str) -> &'a str {
        self.to.table.as_deref().unwrap_or(table)
    }

    /// The staging schema. A repeated run uses the same one, and so cleans up after an interrupted run.
    pub(super) fn staging(&self) -> String {
        format!("{STAGING_PREFIX}{:08x}", crc32fast::hash(self.to_string().as_bytes()))
    }
}

impl Name {
    pub(super) fn filer_metadata_error(&self) -> Error {
        Error::invalid(format!(
            "cannot restore {self}: rewinding SeaweedFS metadata breaks objects; use --bucket, or --as with another database"
        ))
    }

    /// Whether a table of its schema is selected.
    pub(super) fn includes(&self, table: &str) -> bool {
        self.table.as_deref().is_none_or(|only| only == table)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.table {
            Some(table) => write!(f, "table {}", qualified(&self.schema, table)),
            None => write!(f, "database {}", identifier(&self.schema)),
        }
    }
}

impl fmt::Display for Selection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.from)?;
        if self.is_copy() {
            write!(f, " as {}", self.to)?;
        }
        Ok(())
    }
}

/// The schema that receives the replaced tables.
pub(super) fn retained(staging: &str) -> String {
    format!("{staging}{RETAINED_SUFFIX}")
}

pub(crate) fn is_retained(schema: &str) -> bool {
    schema.starts_with(STAGING_PREFIX) && schema.ends_with(RETAINED_SUFFIX)
}

fn validate(name: &str) -> Result<()> {
    let is_forbidden = |c: char| c.is_control() || c > '\u{ffff}';
    if !(1..=NAME_CHARS_MAX).contains(&name.chars().count()) || name.ends_with(' ') || name.contains(is_forbidden) {
        return Err(Error::invalid(format!(
            "{name:?} is not a valid MariaDB name: use 1 to {NAME_CHARS_MAX} printable characters up to U+FFFF, without a trailing space"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_validated_and_quoted() {
        let selection = Selection::database("a`; DROP", "größe").unwrap();
        assert_eq!(selection.to_string(), "database `a``; DROP` as database `größe`");
        for name in ["", "t ", "t\n", "😀", &"x".repeat(65)] {
            assert!(Selection::database("app", name).is_err(), "{name}");
        }
    }

    #[test]
    fn filer_metadata_and_system_schemas_are_never_rewound() {
        for schema in ["seaweedfs", "SeaweedFS", "mysql", "quorate", "quorate_restore_1"] {
            assert!(Selection::database("app", schema).is_err(), "{schema}");
        }
        assert!(Selection::database("seaweedfs", "old_metadata").is_ok());
    }
}
