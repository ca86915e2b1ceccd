//! The databases, tables and other objects of a server.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::Result;
use crate::session::{LONG, Session, identifier, list, literal};

const SYSTEM: [&str; 6] = [
    "mysql",
    "information_schema",
    "performance_schema",
    "sys",
    "quorate",
    "quorate_adopt",
];

pub(crate) fn is_system(database: &str) -> bool {
    SYSTEM.contains(&database)
}

/// A condition that excludes the system schemas.
pub(crate) fn not_system(column: &str) -> String {
    format!("BINARY {column} NOT IN ({})", list(SYSTEM.map(literal)))
}

pub(crate) async fn databases(session: &mut Session) -> Result<BTreeSet<String>> {
    let names: Vec<String> = session.all("SHOW DATABASES").await?;
    // The prefix marks a directory that is not a database, such as lost+found.
    Ok(names
        .into_iter()
        .filter(|name| !is_system(name) && !name.starts_with("#mysql50#"))
        .collect())
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Column {
    /// Quoted.
    pub(crate) name: String,
    data_type: String,
}

impl Column {
    /// An expression whose text identifies the value. The text of a FLOAT has only six digits.
    pub(crate) fn exact(&self) -> String {
        match self.data_type.as_str() {
            "float" => format!("CAST({} AS DOUBLE)", self.name),
            "enum" | "set" | "bit" => format!("CAST({} AS UNSIGNED)", self.name),
            _ => self.name.clone(),
        }
    }

    /// The delimiters of a literal that restores the result of [`Self::exact`].
    pub(crate) fn delimiters(&self) -> (&'static str, &'static str) {
        match self.data_type.as_str() {
            "enum" | "set" | "bit" => ("", ""),
            // These would take a binary string for their storage format.
            "uuid" | "inet4" | "inet6" => ("'", "'"),
            _ => ("_binary'", "'"),
        }
    }
}

/// A table or sequence.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Table {
    /// Whether a consistent snapshot covers it.
    pub(crate) transactional: bool,
    pub(crate) is_sequence: bool,
    /// Without generated columns.
    pub(crate) columns: Vec<Column>,
}

/// Names are qualified and quoted.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Catalog {
    pub(crate) tables: BTreeMap<String, Table>,
    /// The type and name of each table, view, routine and trigger.
    pub(crate) objects: BTreeSet<String>,
}

impl Catalog {
    pub(crate) async fn read(session: &mut Session, databases: &BTreeSet<String>) -> Result<Self> {
        let mut catalog = Self::default();
        for database in databases {
            let qualified = |name: &str| format!("{}.{}", identifier(database), identifier(name));
            let schema = literal(database);
            let sql = format!(
                "SELECT table_type, table_name, engine <=> 'InnoDB' FROM information_schema.tables WHERE table_schema={schema} \
                 UNION ALL SELECT routine_type, routine_name, 0 FROM information_schema.routines WHERE routine_schema={schema} \
                 UNION ALL SELECT 'TRIGGER', trigger_name, 0 FROM information_schema.triggers WHERE event_object_schema={schema}"
            );
            for (kind, name, innodb) in session.all_within::<(String, String, bool)>(LONG, &sql).await? {
                if kind == "SYSTEM VERSIONED" || kind == "BASE TABLE" || kind == "SEQUENCE" {
                    let is_sequence = kind == "SEQUENCE";
                    catalog.tables.insert(
                        qualified(&name),
                        Table {
                            transactional: innodb && !is_sequence,
                            is_sequence,
                            columns: Vec::new(),
                        },
                    );
                }
                catalog.objects.insert(format!(
                    "{} {}",
                    kind.trim_start_matches("BASE ").to_lowercase(),
                    qualified(&name)
                ));
            }
            let sql = format!(
                "SELECT table_name, column_name, data_type FROM information_schema.columns \
                 WHERE table_schema={schema} AND is_generated='NEVER' ORDER BY ordinal_position"
            );
            for (table, name, data_type) in session.all_within::<(String, String, String)>(LONG, &sql).await? {
                if let Some(table) = catalog.tables.get_mut(&qualified(&table)) {
                    table.columns.push(Column {
                        name: identifier(&name),
                        data_type,
                    });
                }
            }
        }
        Ok(catalog)
    }
}
