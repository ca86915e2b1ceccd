//! Sequences that MariaDB 10.11 does not write to the binlog: those in a column default of a table that has a trigger, or that a
//! foreign key references.
//!
//! Like [`super::tables`], this reads definitions from their files and opens no table.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quorate_model::{Finding, FindingCode, Severity};

use super::definitions;
use super::tables::abbreviated_list;
use crate::error::SqlError;
use crate::session::{Deadline, Session, cell};

const OPERATION: &str = "check for unlogged sequences";
/// How a `.frm` file spells every form of `NEXT VALUE FOR`.
const NEXT_VALUE: &[u8] = b"nextval(`";
/// As `schema/table`, in the spelling of file names.
const REFERENCED: &str = "SELECT DISTINCT REF_NAME FROM information_schema.INNODB_SYS_FOREIGN";

pub(super) async fn check(
    session: &mut Session,
    datadir: PathBuf,
    deadline: Deadline,
) -> Result<Option<Finding>, SqlError> {
    let row = session.row(OPERATION, "SELECT @@version", deadline.left()).await?;
    if !cell::<String>(&row, 0).is_some_and(|version| version.starts_with("10.")) {
        return Ok(None);
    }
    let rows = session.rows(OPERATION, REFERENCED, deadline.left()).await?;
    let referenced = rows.iter().filter_map(|row| cell(row, 0)).collect();
    let tables = tokio::task::spawn_blocking(move || affected(&datadir, referenced))
        .await
        .unwrap_or_default();
    Ok((!tables.is_empty()).then(|| Finding {
        code: FindingCode::TableUnloggedSequence,
        severity: Severity::Warning,
        problem: format!(
            "a column default takes sequence values that may not reach the binlog: {}",
            abbreviated_list(&tables)
        ),
        lost_guarantee: "the sequence repeats values after a failover or restore".to_owned(),
        remedy: "use AUTO_INCREMENT, or drop the default and write NEXTVAL() in the INSERT".to_owned(),
    }))
}

/// The tables that have a trigger or are among `tables`, and take a default from a sequence.
fn affected(datadir: &Path, mut tables: BTreeSet<String>) -> Vec<String> {
    tables.extend(definitions::tables_with(datadir, ".TRG"));
    tables.retain(|table| {
        let definition = definitions::read(datadir, table);
        definition.windows(NEXT_VALUE.len()).any(|window| window == NEXT_VALUE)
    });
    tables.iter().map(|table| table.replace('/', ".")).collect()
}
