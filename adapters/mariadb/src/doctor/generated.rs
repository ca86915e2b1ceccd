//! Stored generated columns that depend on the time zone. From MariaDB 11.2, a replica computes them again, in the zone of the
//! last DDL that it ran.
//!
//! Like [`super::tables`], this reads definitions from their files and opens no table.

use std::path::{Path, PathBuf};

use quorate_model::{Finding, FindingCode, Severity};

use super::definitions;
use super::tables::{FRM_MAGIC, abbreviated_list};
use crate::error::SqlError;
use crate::session::{Deadline, Session, cell};

const OPERATION: &str = "check for recomputed columns";
const FIRST_AFFECTED_VERSION: [u32; 2] = [11, 2];

// The layout of a `.frm` file since MariaDB 10.2.
const HEADER_BYTES: usize = 64;
const FORM_BYTES: usize = 288;
const FIELD_BYTES: usize = 17;
const FIELD_TYPE_OFFSET: usize = 13;
const EXPRESSIONS_HEADER_BYTES: usize = 16;
const NAME_SEPARATOR: u8 = 0xff;
const TIMESTAMP_TYPES: [u8; 2] = [7, 17];
/// Kinds of expression. The others are defaults and checks.
const VIRTUAL: u8 = 0;
const STORED: u8 = 1;

pub(super) async fn check(
    session: &mut Session,
    datadir: PathBuf,
    deadline: Deadline,
) -> Result<Option<Finding>, SqlError> {
    let row = session.row(OPERATION, "SELECT @@version", deadline.left()).await?;
    let version = cell::<String>(&row, 0).unwrap_or_default();
    let numbers = version.split('.').map_while(|number| number.parse::<u32>().ok());
    if numbers.lt(FIRST_AFFECTED_VERSION) {
        return Ok(None);
    }
    let tables = tokio::task::spawn_blocking(move || affected(&datadir))
        .await
        .unwrap_or_default();
    Ok((!tables.is_empty()).then(|| Finding {
        code: FindingCode::TableRecomputed,
        severity: Severity::Warning,
        problem: format!(
            "a stored generated column depends on the time zone: {}",
            abbreviated_list(&tables)
        ),
        lost_guarantee: "its values can differ on replicas, and then change at a failover or restore".to_owned(),
        remedy: "on the primary: ALTER TABLE ... MODIFY it into an ordinary column".to_owned(),
    }))
}

fn affected(datadir: &Path) -> Vec<String> {
    let mut tables: Vec<String> = definitions::tables_with(datadir, ".frm")
        .filter(|table| has_zone_dependent_column(&definitions::read(datadir, table)) == Some(true))
        .map(|table| table.replace('/', "."))
        .collect();
    tables.sort_unstable();
    tables
}

/// `None` for a view, and for a table without expressions.
fn has_zone_dependent_column(frm: &[u8]) -> Option<bool> {
    let (columns, mut expressions) = sections(frm)?;
    let mut sources = vec![b"unix_timestamp(".to_vec(), b"from_unixtime(".to_vec()];
    sources.extend(columns.iter().filter(|it| it.is_timestamp).map(|it| it.quoted.clone()));
    while let Some(([kind, .., name_bytes], rest)) = expressions.split_first_chunk::<6>() {
        let (text, rest) = rest
            .get(usize::from(*name_bytes)..)?
            .split_at_checked(short(expressions, 3)?)?;
        if [VIRTUAL, STORED].contains(kind) {
            let column = columns.get(short(expressions, 1)?)?;
            let is_used = |source: &Vec<u8>| text.windows(source.len()).any(|window| window == source);
            if column.is_timestamp || sources.iter().any(is_used) {
                if *kind == STORED {
                    return Some(true);
                }
                sources.push(column.quoted.clone());
            }
        }
        expressions = rest;
    }
    Some(false)
}

struct Column {
    /// As expressions spell it.
    quoted: Vec<u8>,
    is_timestamp: bool,
}

/// The columns, and the list of expressions.
fn sections(frm: &[u8]) -> Option<(Vec<Column>, &[u8])> {
    if !frm.starts_with(&FRM_MAGIC) {
        return None;
    }
    let position = u32::from_le_bytes(*frm.get(HEADER_BYTES + short(frm, 4)?..)?.first_chunk()?);
    let form = frm.get(usize::try_from(position).ok()?..)?;
    let [count, screens, names, labels, comments, expressions] =
        [258, 260, 268, 274, 284, 286].map(|at| short(form, at));
    let (fields, rest) = form
        .get(FORM_BYTES + screens?..)?
        .split_at_checked(count? * FIELD_BYTES)?;
    let (names, rest) = rest.split_at_checked(names?)?;
    let expressions = rest
        .get(labels? + comments?..)?
        .get(EXPRESSIONS_HEADER_BYTES..expressions?)?;
    let names = names.split(|byte| *byte == NAME_SEPARATOR).skip(1);
    let columns = names
        .zip(fields.as_chunks::<FIELD_BYTES>().0)
        .map(|(name, field)| Column {
            quoted: format!("`{}`", String::from_utf8_lossy(name).replace('`', "``")).into_bytes(),
            is_timestamp: field
                .get(FIELD_TYPE_OFFSET)
                .is_some_and(|it| TIMESTAMP_TYPES.contains(it)),
        });
    Some((columns.collect(), expressions))
}

fn short(bytes: &[u8], offset: usize) -> Option<usize> {
    Some(u16::from_le_bytes(*bytes.get(offset..)?.first_chunk()?).into())
}
