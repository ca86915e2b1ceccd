//! Foreign keys between restored tables and others. InnoDB makes them follow a renamed table, so they are dropped and added again.

use std::collections::BTreeMap;
use std::fmt;

use quorate_copy::{Key, Session, alter_table, list};
use quorate_sql::quote::{identifier, literal, qualified};
use serde::{Deserialize, Serialize};

use crate::Result;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ForeignKey {
    pub(super) schema: String,
    pub(super) table: String,
    pub(super) name: String,
    columns: Vec<String>,
    pub(super) parent_schema: String,
    pub(super) parent: String,
    parent_columns: Vec<String>,
    rules: String,
}

impl ForeignKey {
    /// The foreign keys from and to the tables of a schema.
    pub(super) async fn around(session: &mut Session, schema: &str) -> Result<Vec<Self>> {
        let (schema, mut keys) = (literal(schema), BTreeMap::new());
        // ALTER TABLE turns an explicit RESTRICT into NO ACTION.
        let sql = format!(
            "SELECT constraint_schema, table_name, constraint_name, unique_constraint_schema, referenced_table_name, \
             CONCAT_WS(' ', CONCAT('ON DELETE ', NULLIF(delete_rule, 'RESTRICT')), CONCAT('ON UPDATE ', NULLIF(update_rule, 'RESTRICT'))) \
             FROM information_schema.referential_constraints \
             WHERE {schema} IN (constraint_schema, unique_constraint_schema)"
        );
        for [schema, table, name, parent_schema, parent, rules] in session.texts(&sql).await? {
            let id = [schema.clone(), table.clone(), name.clone()];
            keys.insert(
                id,
                Self {
                    schema,
                    table,
                    name,
                    columns: Vec::new(),
                    parent_schema,
                    parent,
                    parent_columns: Vec::new(),
                    rules,
                },
            );
        }
        let sql = format!(
            "SELECT table_schema, table_name, constraint_name, column_name, referenced_column_name FROM information_schema.key_column_usage \
             WHERE referenced_column_name IS NOT NULL AND {schema} IN (table_schema, referenced_table_schema) ORDER BY ordinal_position"
        );
        for [schema, table, name, column, parent_column] in session.texts(&sql).await? {
            if let Some(key) = keys.get_mut(&[schema, table, name]) {
                key.columns.push(column);
                key.parent_columns.push(parent_column);
            }
        }
        Ok(keys.into_values().collect())
    }

    pub(super) fn child_key(&self) -> Key<'_> {
        Key {
            schema: &self.schema,
            table: &self.table,
            columns: &self.columns,
        }
    }

    pub(super) fn parent_key(&self) -> Key<'_> {
        Key {
            schema: &self.parent_schema,
            table: &self.parent,
            columns: &self.parent_columns,
        }
    }

    /// Drops the constraint and keeps its index.
    pub(super) async fn remove(&self, session: &mut Session) -> quorate_copy::Result<()> {
        let sql = format!(
            "SELECT index_name FROM information_schema.statistics WHERE table_schema = {} AND table_name = {} \
             AND seq_in_index = 1 AND column_name = {} AND non_unique AND index_type = 'BTREE'",
            literal(&self.schema),
            literal(&self.table),
            literal(self.columns.first().map_or("", String::as_str))
        );
        // Adding the constraint would replace an implicit index under another name. Renaming an index makes it explicit.
        let indexes = session.all::<String>(&sql).await?.into_iter();
        let renames = indexes.map(|name| format!("RENAME INDEX {0} TO {0}", identifier(&name)));
        let changes = list(renames.chain([format!("DROP FOREIGN KEY {}", identifier(&self.name))]));
        alter_table(session, &self.schema, &self.table, &changes).await
    }

    /// Adds the constraint unless it exists or its table is gone. Rows are not checked.
    pub(super) async fn add(&self, session: &mut Session) -> quorate_copy::Result<()> {
        let exists = format!(
            "SELECT COUNT(*) > 0 FROM information_schema.referential_constraints \
             WHERE constraint_schema = {} AND table_name = {} AND constraint_name = {}",
            literal(&self.schema),
            literal(&self.table),
            literal(&self.name)
        );
        if session.one(&exists).await? {
            return Ok(());
        }
        let [columns, parent_columns] =
            [&self.columns, &self.parent_columns].map(|names| list(names.iter().map(|name| identifier(name))));
        let sql = format!(
            "ADD CONSTRAINT {} FOREIGN KEY ({columns}) REFERENCES {} ({parent_columns}) {}",
            identifier(&self.name),
            qualified(&self.parent_schema, &self.parent),
            self.rules
        );
        alter_table(session, &self.schema, &self.table, &sql)
            .await
            .map_err(|error| error.context(format!("cannot add {self}")))
    }
}

impl fmt::Display for ForeignKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "foreign key {} of {}",
            identifier(&self.name),
            qualified(&self.schema, &self.table)
        )
    }
}
