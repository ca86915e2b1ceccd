//! Counts the rows that a foreign key would refuse, where its two tables are on different servers.

use mysql_async::Row;
use mysql_async::prelude::Queryable as _;
use quorate_sql::quote::{hex_upper, identifier, literal, qualified};

use crate::error::Result;
use crate::lists::list;
use crate::session::{LONG, Session, bounded, bytes, text};

/// The keys that one query looks up.
const BATCH_KEYS: usize = 200;

/// The columns at one end of a foreign key.
#[derive(Debug, Clone, Copy)]
pub struct Key<'a> {
    /// The table's database.
    pub schema: &'a str,
    /// The table.
    pub table: &'a str,
    /// In the order of the key.
    pub columns: &'a [String],
}

/// The definition of a key's column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyColumn {
    /// As `SHOW CREATE TABLE` prints it.
    pub column_type: String,
    data_type: String,
    charset: String,
    /// Empty unless it holds text.
    pub collation: String,
}

impl KeyColumn {
    /// Whether a foreign key can join the two. Lengths of strings and display widths may differ.
    #[must_use]
    pub fn fits(&self, other: &Self) -> bool {
        let family = |it: &Self| {
            let name = it.data_type.trim_start_matches("var").to_owned();
            (name, it.column_type.contains(" unsigned"), it.collation.clone())
        };
        family(self) == family(other)
    }

    /// A value as an expression that compares as this column does.
    fn expression(&self, value: &[u8]) -> String {
        if !self.charset.is_empty() {
            let (charset, collation) = (identifier(&self.charset), identifier(&self.collation));
            format!("CONVERT({} USING {charset}) COLLATE {collation}", hex_upper(value))
        } else if matches!(self.data_type.as_str(), "binary" | "varbinary") {
            hex_upper(value)
        } else if self.data_type == "bit" {
            let number = value.iter().fold(0, |sum, byte| (sum << 8) | u64::from(*byte));
            number.to_string()
        } else {
            literal(&String::from_utf8_lossy(value))
        }
    }
}

impl Key<'_> {
    /// None if the table or one of the columns does not exist.
    pub async fn definition(&self, session: &mut Session) -> Result<Option<Vec<KeyColumn>>> {
        let mut columns = Vec::new();
        for column in self.columns {
            let sql = format!(
                "SELECT column_type, data_type, IFNULL(character_set_name, SPACE(0)), IFNULL(collation_name, SPACE(0)) \
                 FROM information_schema.columns WHERE table_schema = {} AND table_name = {} AND column_name = {}",
                literal(self.schema),
                literal(self.table),
                literal(column)
            );
            let Some([column_type, data_type, charset, collation]) = session.texts(&sql).await?.pop() else {
                return Ok(None);
            };
            columns.push(KeyColumn {
                column_type,
                data_type,
                charset,
                collation,
            });
        }
        Ok(Some(columns))
    }

    /// The rows of this key's table in `session` that have no row of `parent` in `other`.
    pub async fn count_orphans(&self, session: &mut Session, parent: Self, other: &mut Session) -> Result<u64> {
        let definition = parent.definition(other).await?;
        let names = Vec::from_iter(self.columns.iter().map(|name| identifier(name)));
        let select = format!(
            "SELECT COUNT(*), {columns} FROM {} WHERE {} IS NOT NULL GROUP BY {columns}",
            qualified(self.schema, self.table),
            names.join(" IS NOT NULL AND "),
            columns = list(names.iter().cloned())
        );
        let mut result = bounded(&session.label, LONG, session.conn.query_iter(select)).await?;
        let (mut terms, mut orphans) = (Vec::new(), 0);
        loop {
            let row = bounded(&session.label, LONG, result.next()).await?;
            terms.extend(row.as_ref().map(|row| parent.orphans_of(row, definition.as_deref())));
            if terms.len() == BATCH_KEYS || (row.is_none() && !terms.is_empty()) {
                let sum = format!("SELECT {}", std::mem::take(&mut terms).join(" + "));
                orphans += other.one::<u64>(&sum).await?;
            }
            if row.is_none() {
                return Ok(orphans);
            }
        }
    }

    /// An expression for a row of a count and a key: that count if this table lacks the key, or else 0.
    fn orphans_of(&self, row: &Row, definition: Option<&[KeyColumn]>) -> String {
        let count = text(row, 0);
        let Some(definition) = definition else { return count };
        let conditions = self
            .columns
            .iter()
            .zip(definition)
            .zip(1..)
            .map(|((name, column), at)| {
                let value = column.expression(bytes(row, at).unwrap_or_default());
                format!("{} = {value}", identifier(name))
            });
        format!(
            "IF(EXISTS(SELECT 1 FROM {} WHERE {}), 0, {count})",
            qualified(self.schema, self.table),
            Vec::from_iter(conditions).join(" AND ")
        )
    }
}
