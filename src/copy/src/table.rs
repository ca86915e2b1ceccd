//! The exact definition of a table or sequence.

use quorate_sql::quote::{identifier, literal, qualified};

use crate::column::{Column, Storage};
use crate::error::Result;
use crate::session::Session;
use crate::{literals, syntax};

/// A table or sequence.
#[derive(Debug, Clone)]
pub struct Table {
    /// Its database.
    pub schema: String,
    /// Its name.
    pub name: String,
    /// Its type in `information_schema.tables`.
    kind: String,
    /// Its storage engine.
    pub engine: String,
    pub(crate) columns: Vec<Column>,
    /// Indexes, periods and constraints.
    pub(crate) keys: Vec<Vec<u8>>,
    /// Table options and partitioning.
    options: Vec<u8>,
}

impl Table {
    /// Reads the definition of an entry of [`Session::tables`].
    pub async fn read(session: &mut Session, schema: &str, [name, kind, engine]: [String; 3]) -> Result<Self> {
        let quoted = qualified(schema, &name);
        let show = format!("SHOW CREATE TABLE {quoted}");
        let (_, sql): (String, Vec<u8>) = session.one(&show).await?;
        let list = syntax::first_list(&sql).ok_or_else(|| session.unexpected(&show))?;
        let query = format!(
            "SELECT column_name, data_type, collation_name, extra, generation_expression FROM information_schema.columns \
             WHERE table_schema = {} AND table_name = {} ORDER BY ordinal_position",
            literal(schema),
            literal(&name)
        );
        let (mut items, mut columns) = (list.items.into_iter(), Vec::new());
        for [name, data_type, collation, extra, expression] in session.texts(&query).await? {
            let name = identifier(&name);
            let definition = items.next().filter(|item| item.starts_with(name.as_bytes()));
            let mut column = Column {
                definition: definition.ok_or_else(|| session.unexpected(&show))?,
                name,
                data_type,
                collation: collation.replace("utf8_", "utf8mb3_"),
                storage: match expression.as_str() {
                    "" => Storage::Plain,
                    "ROW START" | "ROW END" => Storage::Version,
                    _ if extra.starts_with("VIRTUAL") => Storage::Virtual,
                    _ => Storage::Stored,
                },
            };
            literals::correct(session, &quoted, &mut column).await?;
            columns.push(column);
        }
        if kind == "SYSTEM VERSIONED" && columns.iter().all(|column| column.storage != Storage::Version) {
            columns.extend(["row_start", "row_end"].map(|name| Column {
                name: identifier(name),
                data_type: "timestamp".to_owned(),
                collation: String::new(),
                storage: Storage::Version,
                definition: Vec::new(),
            }));
        }
        Ok(Self {
            schema: schema.to_owned(),
            name,
            kind,
            engine,
            columns,
            keys: items.collect(),
            options: sql[list.inside.end + 1..].to_vec(),
        })
    }

    /// Reads the table of the same name, on any server.
    pub async fn read_again(&self, session: &mut Session) -> Result<Self> {
        Self::read(session, &self.schema, self.entry()).await
    }

    fn entry(&self) -> [String; 3] {
        [&self.name, &self.kind, &self.engine].map(String::clone)
    }

    /// Its qualified and quoted name.
    #[must_use]
    pub fn quoted(&self) -> String {
        qualified(&self.schema, &self.name)
    }

    /// Whether it is a sequence.
    #[must_use]
    pub fn is_sequence(&self) -> bool {
        self.kind == "SEQUENCE"
    }

    /// Whether a consistent snapshot covers it.
    #[must_use]
    pub fn is_transactional(&self) -> bool {
        self.engine == "InnoDB" && !self.is_sequence()
    }

    /// Whether it has a column with a date or a time.
    #[must_use]
    pub fn is_temporal(&self) -> bool {
        self.columns
            .iter()
            .any(|column| column.data_type.starts_with("time") || column.data_type.starts_with("date"))
    }

    /// Creates it without rows in `schema`, and returns what the server has made of it.
    pub async fn create(&self, session: &mut Session, schema: &str) -> Result<Self> {
        let name = qualified(schema, &self.name);
        let items = self.columns.iter().map(|column| &column.definition).chain(&self.keys);
        let items = Vec::from_iter(items.filter(|item| !item.is_empty()).map(Vec::as_slice)).join(&b",\n"[..]);
        let sql = [
            format!("CREATE TABLE {name} (\n").as_bytes(),
            &items,
            b"\n)",
            &self.options,
        ]
        .concat();
        session
            .run(sql)
            .await
            .map_err(|error| error.context(format!("cannot create {}", identifier(&self.name))))?;
        Self::read(session, schema, self.entry()).await
    }

    /// The definition as another server version prints it, which makes it comparable there. `schema` must be empty.
    pub async fn reprinted(&self, session: &mut Session, schema: &str) -> Result<Self> {
        let mut table = self.create(session, schema).await?;
        session.run(format!("DROP TABLE {}", table.quoted())).await?;
        table.schema.clone_from(&self.schema);
        for (column, original) in table.columns.iter_mut().zip(&self.columns) {
            column.collation.clone_from(&original.collation);
        }
        Ok(table)
    }

    /// Names the parts whose definitions differ. The order of the indexes is the server's choice.
    #[must_use]
    pub fn differences(&self, other: &Self) -> Vec<String> {
        let pairs = self.columns.iter().zip(&other.columns);
        let columns = pairs.filter(|(a, b)| a.definition != b.definition || a.collation != b.collation);
        let mut parts = Vec::from_iter(columns.map(|(column, _)| format!("column {}", column.name)));
        let [keys, other_keys] = [self, other].map(|table| std::collections::BTreeSet::from_iter(&table.keys));
        for (part, differs) in [
            ("the number of columns", self.columns.len() != other.columns.len()),
            ("the indexes or constraints", keys != other_keys),
            (
                "the options or partitions",
                syntax::without_counter(&self.options) != syntax::without_counter(&other.options),
            ),
        ] {
            parts.extend(differs.then(|| part.to_owned()));
        }
        parts
    }

    /// The columns that hold transaction IDs, which only the server that wrote them can interpret.
    pub(crate) fn transaction_ids(&self) -> impl Iterator<Item = &Column> {
        self.columns
            .iter()
            .filter(|column| column.storage == Storage::Version && column.data_type != "timestamp")
    }

    /// Whether it has earlier versions of rows that can be copied.
    pub(crate) fn has_history(&self) -> bool {
        self.kind == "SYSTEM VERSIONED" && self.transaction_ids().next().is_none()
    }

    /// The `FROM` clause for all rows. An index can hold a virtual column as another session computed it.
    pub(crate) fn all_rows(&self) -> String {
        self.all_rows_with("USE INDEX ()")
    }

    pub(crate) fn all_rows_with(&self, hint: &str) -> String {
        let period = if self.has_history() { "FOR SYSTEM_TIME ALL" } else { "" };
        format!("FROM {} {period} {hint}", self.quoted())
    }
}
