//! Checks for non-transactional tables, MEMORY tables, and tables without a key, which slow down replicas.
//!
//! Engines are detected from the files. Querying `information_schema` would open the tables, which blocks behind a DDL
//! statement that is waiting for an acknowledgement.

use std::fmt;
use std::fs;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use quorate_model::{Finding, FindingCode, Severity};

use crate::error::SqlError;
use crate::session::{Deadline, Session, cell};

/// Index files of MyISAM and Aria, and the data of CSV and ARCHIVE.
const EXTENSIONS: [&str; 4] = ["MYI", "MAI", "CSV", "ARZ"];
/// The server's own schemas, which are Aria by design and never written by clients.
const SYSTEM_SCHEMAS: [&str; 4] = ["mysql", "sys", "performance_schema", "quorate"];
/// The offset of the engine byte in a `.frm` file, followed by its value for MEMORY. A view has text at that offset.
const ENGINE_OFFSET: usize = 3;
const MEMORY: u8 = 6;
/// The magic number of a table's `.frm` file.
pub(super) const FRM_MAGIC: [u8; 2] = [0xfe, 0x01];
/// How many tables a finding names.
const NAMED_MAX: usize = 5;

const OPERATION: &str = "check for unsafe tables";

pub(super) async fn check(session: &mut Session, deadline: Deadline) -> Result<Vec<Finding>, SqlError> {
    let row = session.row(OPERATION, "SELECT @@datadir", deadline.left()).await?;
    let datadir = PathBuf::from(cell::<String>(&row, 0).unwrap_or_default());
    let failed = |error: io::Error| SqlError::Unexpected {
        operation: OPERATION,
        detail: error.to_string(),
    };
    let sequences = super::sequences::check(session, datadir.clone(), deadline).await?;
    let generated = super::generated::check(session, datadir.clone(), deadline).await?;
    let tables = tokio::task::spawn_blocking(move || Tables::find(&datadir))
        .await
        .map_err(|error| failed(io::Error::other(error)))?
        .map_err(failed)?;
    let mut findings = tables.findings();
    findings.extend(keyless(session, deadline).await?);
    findings.extend(sequences);
    findings.extend(generated);
    Ok(findings)
}

/// Finds tables without a key by the hidden index that InnoDB creates for them. The query opens no table, and ignores
/// those up to 1 MiB.
const KEYLESS: &str = "SELECT t.NAME FROM information_schema.INNODB_SYS_INDEXES i \
    JOIN information_schema.INNODB_SYS_TABLES t ON t.TABLE_ID = i.TABLE_ID \
    JOIN information_schema.INNODB_SYS_TABLESPACES s ON s.SPACE = t.SPACE \
    WHERE i.NAME = 'GEN_CLUST_INDEX' AND s.FILE_SIZE > 1048576 AND t.NAME NOT LIKE 'mysql/%' ORDER BY t.NAME LIMIT 100";

async fn keyless(session: &mut Session, deadline: Deadline) -> Result<Option<Finding>, SqlError> {
    let rows = session.rows(OPERATION, KEYLESS, deadline.left()).await?;
    let names = rows.iter().filter_map(|row| cell::<String>(row, 0));
    // Partitions are tables of their own to InnoDB.
    let mut tables: Vec<String> = names
        .filter_map(|name| Some(name.split("#P#").next()?.replace('/', ".")))
        .collect();
    tables.dedup();
    Ok((!tables.is_empty()).then(|| Finding {
        code: FindingCode::TableNoKey,
        severity: Severity::Warning,
        problem: format!("no primary key, and no unique one without NULL: {}", abbreviated_list(&tables)),
        lost_guarantee: "speed: after an UPDATE or DELETE of many rows replicas scan the whole table for each row. If the primary is lost \
                         meanwhile, writes wait until one of them is done"
            .to_owned(),
        remedy: "on the primary: ALTER TABLE ... ADD PRIMARY KEY".to_owned(),
    }))
}

/// The tables that do not use InnoDB.
#[derive(Debug, Default)]
struct Tables {
    /// Tables that survive a restart but cannot roll back a write.
    non_transactional: Vec<String>,
    in_memory: Vec<MemoryTable>,
}

/// A MEMORY table, which is empty after a restart. The names are in file name encoding.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MemoryTable {
    pub(crate) schema: String,
    pub(crate) name: String,
    pub(crate) has_triggers: bool,
}

impl fmt::Display for MemoryTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.schema, self.name)
    }
}

/// All MEMORY tables of a data directory.
pub(crate) fn in_memory(datadir: &Path) -> io::Result<Vec<MemoryTable>> {
    Tables::find(datadir).map(|tables| tables.in_memory)
}

impl Tables {
    fn find(datadir: &Path) -> io::Result<Self> {
        let mut tables = Self::default();
        for schema in fs::read_dir(datadir)? {
            let schema = schema?;
            let name = schema.file_name().to_string_lossy().into_owned();
            if !SYSTEM_SCHEMAS.contains(&name.as_str()) && schema.file_type()?.is_dir() {
                tables.scan_schema(&schema.path(), &name)?;
            }
        }
        tables.non_transactional.sort_unstable();
        tables.in_memory.sort_unstable();
        Ok(tables)
    }

    fn scan_schema(&mut self, folder: &Path, schema: &str) -> io::Result<()> {
        for file in fs::read_dir(folder)? {
            let path = file?.path();
            let is = |known: &str| path.extension().is_some_and(|extension| extension == known);
            let table = || path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            if EXTENSIONS.iter().any(|known| is(known)) {
                self.non_transactional.push(format!("{schema}.{}", table()));
            } else if is("frm") && !path.with_extension("ibd").exists() && is_in_memory(&path) {
                self.in_memory.push(MemoryTable {
                    schema: schema.to_owned(),
                    name: table(),
                    has_triggers: path.with_extension("TRG").exists(),
                });
            }
        }
        Ok(())
    }

    fn findings(&self) -> Vec<Finding> {
        let non_transactional = (!self.non_transactional.is_empty()).then(|| Finding {
            code: FindingCode::TableNonTransactional,
            severity: Severity::Warning,
            problem: format!("not InnoDB: {}", abbreviated_list(&self.non_transactional)),
            lost_guarantee:
                "a write to such a table cannot be rolled back after a crash: rows can differ between nodes, and the old primary can \
                             refuse to start and must be rebuilt"
                    .to_owned(),
            remedy: "on the primary: ALTER TABLE ... ENGINE=InnoDB".to_owned(),
        });
        let in_memory: Vec<String> = self.in_memory.iter().map(ToString::to_string).collect();
        let in_memory = (!in_memory.is_empty()).then(|| Finding {
            code: FindingCode::TableMemory,
            severity: Severity::Warning,
            problem: format!("in memory only (ENGINE=MEMORY): {}", abbreviated_list(&in_memory)),
            lost_guarantee: "the rows of such a table, once all servers have restarted; and a server that has just started finds none in it \
                             until it got them from the primary"
                .to_owned(),
            remedy: "on the primary: ALTER TABLE ... ENGINE=InnoDB".to_owned(),
        });
        non_transactional.into_iter().chain(in_memory).collect()
    }
}

/// Whether a `.frm` file defines a MEMORY table. False if it is unreadable, for example because the table was just
/// dropped.
fn is_in_memory(definition: &Path) -> bool {
    let mut head = [0; ENGINE_OFFSET + 1];
    let read = fs::File::open(definition).and_then(|mut file| file.read_exact(&mut head));
    read.is_ok() && head.starts_with(&FRM_MAGIC) && head[ENGINE_OFFSET] == MEMORY
}

/// Lists the first `NAMED_MAX` names, followed by the number of the rest.
pub(crate) fn abbreviated_list(tables: &[String]) -> String {
    let first = tables.iter().take(NAMED_MAX).map(String::as_str);
    let first = first.collect::<Vec<_>>().join(", ");
    match tables.len().saturating_sub(NAMED_MAX) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}
