//! Finds the binlogs that are not archived yet, and changes their expiry.

use std::path::Path;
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
    let (first, purged) = first_file_after(&files, &archived.into(), |state| state.split_local().0)?;
    let Some(file) = files.get(first).filter(|_| purged.is_empty()) else {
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
