//! Detects and removes replication filters, which make a replica skip writes while its position advances as usual.
//!
//! A filter from a configuration file is removed before the server applies anything. A filter that is set at run time
//! may already have made the data diverge when it is detected.

use std::time::Duration;

use mysql_async::Row;

use crate::error::SqlError;
use crate::session::{Deadline, Session, cell, column};
use crate::sql::literal;

/// Each filter's variable, its column in `SHOW ALL SLAVES STATUS`, and its required value.
const FILTERS: [(&str, &str, &str); 7] = [
    ("replicate_do_db", "Replicate_Do_DB", ""),
    ("replicate_ignore_db", "Replicate_Ignore_DB", ""),
    ("replicate_do_table", "Replicate_Do_Table", ""),
    // The table that stores this server's own position; see the contract.
    (
        "replicate_ignore_table",
        "Replicate_Ignore_Table",
        "mysql.gtid_slave_pos",
    ),
    ("replicate_wild_do_table", "Replicate_Wild_Do_Table", ""),
    ("replicate_wild_ignore_table", "Replicate_Wild_Ignore_Table", ""),
    ("replicate_rewrite_db", "Replicate_Rewrite_DB", ""),
];

/// Each filter's column in `SHOW ALL SLAVES STATUS`, its `CHANGE MASTER` option, and its required value.
const SOURCES: [(&str, &str, &str); 3] = [
    ("Replicate_Ignore_Server_Ids", "IGNORE_SERVER_IDS", ""),
    ("Replicate_Do_Domain_Ids", "DO_DOMAIN_IDS", ""),
    // The local GTID domain. The value is empty until the server first replicates.
    ("Replicate_Ignore_Domain_Ids", "IGNORE_DOMAIN_IDS", "1000000000"),
];

/// The first active filter, formatted like `replicate_ignore_db=app`.
pub(crate) fn active_filter(status: &Row) -> Option<String> {
    filter(status).or_else(|| {
        SOURCES.iter().find_map(|(name, option, required)| {
            let value: String = column(status, name)?;
            (!value.is_empty() && value != *required).then(|| format!("{option}=({value})"))
        })
    })
}

fn filter(status: &Row) -> Option<String> {
    FILTERS.iter().find_map(|(variable, name, required)| {
        let value: String = column(status, name)?;
        (value != *required).then(|| format!("{variable}={value}"))
    })
}

/// Removes the `replicate_*` filters of a server whose applier has not started.
///
/// # Errors
/// If a statement fails or `limit` expires.
pub async fn clear_before_start(session: &mut Session, limit: Duration) -> Result<(), SqlError> {
    clear(session, Deadline::after(limit)).await
}

async fn clear(session: &mut Session, deadline: Deadline) -> Result<(), SqlError> {
    let columns = FILTERS.map(|(variable, ..)| format!("@@GLOBAL.{variable}")).join(", ");
    let row = session
        .row("read the filters", &format!("SELECT {columns}"), deadline.left())
        .await?;
    for (at, (variable, _, required)) in FILTERS.iter().enumerate() {
        let value: String = cell(&row, at).unwrap_or_default();
        if value != *required {
            tracing::warn!(
                variable,
                value,
                "removing a replication filter that would skip the primary's writes"
            );
            let sql = format!("SET GLOBAL {variable}={}", literal(required));
            session.execute("take a filter away", &sql, deadline.left()).await?;
        }
    }
    Ok(())
}

/// Removes the `replicate_*` filters of a replicating server, restarting its applier. Writes that were already skipped
/// stay missing.
///
/// # Errors
/// If a statement fails or `limit` expires.
pub async fn clear_while_replicating(session: &mut Session, limit: Duration) -> Result<(), SqlError> {
    let deadline = Deadline::after(limit);
    let stop = "STOP SLAVE SQL_THREAD";
    session.execute("stop the applier", stop, deadline.left()).await?;
    let cleared = clear(session, deadline).await;
    let start = "START SLAVE SQL_THREAD";
    session.execute("start the applier", start, deadline.left()).await?;
    cleared
}
