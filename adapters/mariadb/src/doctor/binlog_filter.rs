//! Startup options that keep some databases out of the binlog.

use std::time::Duration;

use quorate_model::{Finding, FindingCode, Severity};

use crate::error::SqlError;
use crate::session::{Session, column};

/// Reports `binlog_do_db` and `binlog_ignore_db`. Call it once after startup: the query can block behind waiting commits.
///
/// # Errors
/// If the server refuses, or does not answer within `limit`.
pub async fn binlog_filter(session: &mut Session, limit: Duration) -> Result<Option<Finding>, SqlError> {
    let status = session
        .row("read the binlog filters", "SHOW MASTER STATUS", limit)
        .await?;
    Ok(["Binlog_Do_DB", "Binlog_Ignore_DB"].into_iter().find_map(|name| {
        let databases = column::<String>(&status, name).filter(|value| !value.is_empty())?;
        let option = name.to_ascii_lowercase();
        Some(Finding {
            code: FindingCode::BinlogFiltered,
            severity: Severity::Critical,
            problem: format!("{option}={databases} keeps writes out of the binlog"),
            lost_guarantee: "those writes reach no replica and are lost at a change of primary".to_owned(),
            remedy: format!(
                "dump the affected databases, remove {option} from server.include, restart the agents and load the dump"
            ),
        })
    }))
}
