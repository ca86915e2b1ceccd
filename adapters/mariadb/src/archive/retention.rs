//! Finds the binlogs that are not archived yet, and purges or expires binlogs.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::GtidPosition;
use crate::parse::LogError;
use crate::parse::index::log_files;
use crate::parse::since::first_file_after;
use crate::parse::transactions::unreadable;
use crate::{Session, SqlError};

/// The modification time of the first file after `archived`. `None` if that file is already purged.
pub fn oldest_unarchived(index: &Path, archived: GtidPosition) -> Result<Option<SystemTime>, LogError> {
    let files = log_files(index)?;
    let Some(file) = first_unarchived(&files, archived)?.and_then(|first| files.get(first)) else {
        return Ok(None);
    };
    let modified = file.metadata().and_then(|metadata| metadata.modified());
    modified.map(Some).map_err(|source| unreadable(file, source))
}

/// Sets the age at which the server deletes binlogs.
pub async fn set_expiry(session: &mut Session, expiry: Duration, limit: Duration) -> Result<(), SqlError> {
    let sql = format!("SET GLOBAL binlog_expire_logs_seconds={}", expiry.as_secs());
    session.execute("set the binlog expiry", &sql, limit).await
}

/// The index in `files` of the first file after `archived`. `None` if that file is already purged.
pub fn first_unarchived(files: &[PathBuf], archived: GtidPosition) -> Result<Option<usize>, LogError> {
    let (first, purged) = first_file_after(files, &archived.into(), |state| state.split_local().0)?;
    Ok(purged.is_empty().then_some(first))
}

/// Deletes the binlogs before `file`. The server keeps those that a connected replica has yet to read.
pub async fn purge_before(session: &mut Session, file: &Path, limit: Duration) -> Result<(), SqlError> {
    let name = crate::sql::literal(&file.file_name().unwrap_or_default().to_string_lossy());
    session
        .execute("purge binlogs", &format!("PURGE BINARY LOGS TO {name}"), limit)
        .await
}
