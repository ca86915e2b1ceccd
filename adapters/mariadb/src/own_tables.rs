//! The tables in schema `quorate`, which agents and routers use. No epoch can open without them, and an administrator
//! can drop them.

use std::path::Path;

use crate::error::SqlError;
use crate::session::{Deadline, Session, cell};

const OPERATION: &str = "make Quorate's own tables";
const ER_BAD_DB: u16 = 1049;
const ER_NO_SUCH_TABLE: u16 = 1146;

/// The name of the schema and of its directory.
const SCHEMA: &str = "quorate";
const TABLES: [(&str, &str); 4] = [
    (
        "epoch",
        "epoch BIGINT UNSIGNED NOT NULL PRIMARY KEY, operation VARCHAR(64) NOT NULL, node VARCHAR(64) NOT NULL, previous_gtid TEXT NOT NULL, \
         attempts INT UNSIGNED NOT NULL DEFAULT 1",
    ),
    (
        "heartbeat",
        "id TINYINT UNSIGNED NOT NULL PRIMARY KEY, epoch BIGINT UNSIGNED NOT NULL, beat BIGINT UNSIGNED NOT NULL",
    ),
    (
        "probe",
        "id TINYINT UNSIGNED NOT NULL PRIMARY KEY, beat BIGINT UNSIGNED NOT NULL",
    ),
    (
        "schedule",
        "id TINYINT UNSIGNED NOT NULL PRIMARY KEY, position TEXT NOT NULL, events LONGTEXT NOT NULL",
    ),
];

/// The prefix of every write to these tables. A schema migration may have added a column without a default to all
/// tables, including these.
pub(crate) const WITHOUT_STRICT_MODE: &str = "SET STATEMENT sql_mode='' FOR";

/// The statements that create the missing schema and tables.
pub(crate) fn statements() -> impl Iterator<Item = String> {
    let schema = format!("CREATE DATABASE IF NOT EXISTS {SCHEMA} CHARACTER SET utf8mb4");
    let tables = TABLES
        .iter()
        .map(|(name, columns)| format!("CREATE TABLE IF NOT EXISTS {SCHEMA}.{name} ({columns}) ENGINE=InnoDB"));
    std::iter::once(schema).chain(tables)
}

/// Whether a statement failed because the schema or a table is missing.
pub(crate) fn are_missing(error: &SqlError) -> bool {
    matches!(error.server_code(), Some(ER_BAD_DB | ER_NO_SUCH_TABLE))
}

/// Whether a table's `.frm` file is missing. A query could block behind a DDL statement.
pub(crate) fn lack_files(datadir: &Path) -> bool {
    let folder = datadir.join(SCHEMA);
    TABLES
        .iter()
        .any(|(name, _)| !folder.join(format!("{name}.frm")).exists())
}

/// The tables on which writes may fail, because they lack a column or have a trigger or an additional constraint.
pub(crate) async fn altered(session: &mut Session, deadline: Deadline) -> Result<Vec<String>, SqlError> {
    let sql = format!(
        "SET STATEMENT group_concat_max_len=65536 FOR SELECT TABLE_NAME, GROUP_CONCAT(COLUMN_NAME), @@datadir \
         FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = '{SCHEMA}' GROUP BY 1"
    );
    let rows = session
        .rows("check Quorate's own tables", &sql, deadline.left())
        .await?;
    let sql = format!(
        "SELECT TABLE_NAME FROM information_schema.TABLE_CONSTRAINTS WHERE TABLE_SCHEMA = '{SCHEMA}' AND CONSTRAINT_TYPE <> 'PRIMARY KEY'"
    );
    let constraints = session
        .rows("check Quorate's own tables", &sql, deadline.left())
        .await?;
    let constrained: Vec<String> = constraints.iter().filter_map(|row| cell(row, 0)).collect();
    let altered = rows.iter().filter_map(|row| {
        let (name, found, datadir): (String, String, String) = (cell(row, 0)?, cell(row, 1)?, cell(row, 2)?);
        let (_, columns) = TABLES.iter().find(|(own, _)| *own == name)?;
        let mut columns = columns.split(", ").filter_map(|column| column.split(' ').next());
        let has_all_columns = columns.all(|column| found.split(',').any(|other| other == column));
        // `information_schema` shows triggers only to accounts with the TRIGGER privilege.
        let has_trigger = Path::new(&datadir).join(format!("{SCHEMA}/{name}.TRG")).exists();
        (!has_all_columns || has_trigger || constrained.contains(&name)).then(|| format!("{SCHEMA}.{name}"))
    });
    Ok(altered.collect())
}

/// Creates the tables on a primary, from which they replicate. Leaves binary logging enabled on the session.
pub(crate) async fn create(session: &mut Session, deadline: Deadline) -> Result<(), SqlError> {
    session.enable_binlog(OPERATION, deadline.left()).await?;
    for sql in statements() {
        session.execute(OPERATION, &sql, deadline.left()).await?;
    }
    Ok(())
}
