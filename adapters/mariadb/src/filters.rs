//! Filters, which make a replica leave out what the primary did while its positions go on as if nothing were missing.
//!
//! A filter that a configuration file sets is taken away before the server applies anything. What somebody sets later has made its data
//! different by the time that it is seen.

use std::time::Duration;

use mysql_async::Row;

use crate::error::SqlError;
use crate::session::{Deadline, Session, cell, column};
use crate::sql::literal;

/// Variable, column of `SHOW ALL SLAVES STATUS`, and the value that is right.
const FILTERS: [(&str, &str, &str); 7] = [
    ("replicate_do_db", "Replicate_Do_DB", ""),
    ("replicate_ignore_db", "Replicate_Ignore_DB", ""),
    ("replicate_do_table", "Replicate_Do_Table", ""),
    // Where this server notes its own position; see the contract.
    (
        "replicate_ignore_table",
        "Replicate_Ignore_Table",
        "mysql.gtid_slave_pos",
    ),
    ("replicate_wild_do_table", "Replicate_Wild_Do_Table", ""),
    ("replicate_wild_ignore_table", "Replicate_Wild_Ignore_Table", ""),
    ("replicate_rewrite_db", "Replicate_Rewrite_DB", ""),
];

/// Column of `SHOW ALL SLAVES STATUS`, its part of `CHANGE MASTER`, and the value that is right.
const SOURCES: [(&str, &str, &str); 3] = [
    ("Replicate_Ignore_Server_Ids", "IGNORE_SERVER_IDS", ""),
    ("Replicate_Do_Domain_Ids", "DO_DOMAIN_IDS", ""),
    // Of what servers log for themselves; none before it replicates for the first time.
    ("Replicate_Ignore_Domain_Ids", "IGNORE_DOMAIN_IDS", "1000000000"),
];

/// The first setting in force that leaves something out, as `replicate_ignore_db=app`.
pub(crate) fn in_force(status: &Row) -> Option<String> {
    filter(status).or_else(|| {
        SOURCES.iter().find_map(|(name, option, right)| {
            let value: String = column(status, name)?;
            (!value.is_empty() && value != *right).then(|| format!("{option}=({value})"))
        })
    })
}

fn filter(status: &Row) -> Option<String> {
    FILTERS.iter().find_map(|(variable, name, right)| {
        let value: String = column(status, name)?;
        (value != *right).then(|| format!("{variable}={value}"))
    })
}

/// Takes away all filters of a server that applies nothing yet.
///
/// # Errors
/// The server refuses, or does not answer within the limit.
pub async fn forestall(session: &mut Session, limit: Duration) -> Result<(), SqlError> {
    clear(session, Deadline::after(limit)).await
}

async fn clear(session: &mut Session, deadline: Deadline) -> Result<(), SqlError> {
    let columns = FILTERS.map(|(variable, ..)| format!("@@GLOBAL.{variable}")).join(", ");
    let row = session
        .row("read the filters", &format!("SELECT {columns}"), deadline.left())
        .await?;
    for (at, (variable, _, right)) in FILTERS.iter().enumerate() {
        let value: String = cell(&row, at).unwrap_or_default();
        if value != *right {
            tracing::warn!(
                variable,
                value,
                "removing a replication filter that would skip the primary's writes"
            );
            let sql = format!("SET GLOBAL {variable}={}", literal(right));
            session.execute("take a filter away", &sql, deadline.left()).await?;
        }
    }
    Ok(())
}

/// Lets a server that replicates apply everything from now on. What they have left out until now stays missing.
///
/// # Errors
/// The server refuses, or does not answer within the limit.
pub async fn lift(session: &mut Session, limit: Duration) -> Result<(), SqlError> {
    let deadline = Deadline::after(limit);
    let stop = "STOP SLAVE SQL_THREAD";
    session.execute("stop the applier", stop, deadline.left()).await?;
    let cleared = clear(session, deadline).await;
    let start = "START SLAVE SQL_THREAD";
    session.execute("start the applier", start, deadline.left()).await?;
    cleared
}
