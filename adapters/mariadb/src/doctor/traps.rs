//! Checks for settings and leftover state that block applications although the servers are healthy.

use std::path::PathBuf;
use std::time::Duration;

use quorate_model::{Finding, FindingCode, Severity};

use super::Role;
use super::tables::abbreviated_list;
use crate::error::SqlError;
use crate::own_tables;
use crate::session::{Deadline, Session, cell};

pub(super) async fn check(session: &mut Session, role: Role, deadline: Deadline) -> Result<Vec<Finding>, SqlError> {
    // Open: a primary that accepts client writes.
    if !role.is_open() {
        return Ok(Vec::new());
    }
    let sql = "SELECT @@GLOBAL.init_connect";
    let row = session.row("read the login statement", sql, deadline.left()).await?;
    let init_connect = cell::<String>(&row, 0).filter(|text| !text.trim().is_empty());
    let rows = session
        .rows("check for prepared transactions", "XA RECOVER", deadline.left())
        .await?;
    let prepared: Vec<String> = rows.iter().filter_map(|row| cell(row, 3)).collect();
    let altered = own_tables::altered(session, deadline).await?;
    Ok(init_connect
        .as_deref()
        .map(init_connect_finding)
        .into_iter()
        .chain(prepared_finding(&prepared))
        .chain(altered_tables_finding(&altered))
        .collect())
}

fn init_connect_finding(statement: &str) -> Finding {
    Finding {
        code: FindingCode::variable("init_connect"),
        severity: Severity::Notice,
        problem: format!("each login carries out init_connect: {statement}"),
        lost_guarantee: "availability, if it fails: the server disconnects accounts that may not run it, and logins wait for locks"
            .to_owned(),
        remedy: "make sure that every account may run it, `quorate_router` included, or on the primary: SET GLOBAL init_connect=''".to_owned(),
    }
}

fn altered_tables_finding(altered: &[String]) -> Option<Finding> {
    let tables = altered.join(", ");
    (!altered.is_empty()).then(|| Finding {
        code: FindingCode::TableOwnAltered,
        severity: Severity::Critical,
        problem: format!(
            "the next failover may not open: {tables} has lost a column, or has a trigger or a constraint"
        ),
        lost_guarantee: "failover: a new primary opens only after it has written to Quorate's own tables".to_owned(),
        remedy: format!("on the primary, before anything is restarted: DROP TABLE {tables}; the agent recreates it"),
    })
}

fn prepared_finding(prepared: &[String]) -> Option<Finding> {
    (!prepared.is_empty()).then(|| Finding {
        code: FindingCode::TransactionPrepared,
        severity: Severity::Warning,
        problem: format!("XA transactions are prepared but not completed: {}", abbreviated_list(prepared)),
        lost_guarantee: "speed: statements that need their rows wait. They have no connection that could be killed, and outlive a failover"
            .to_owned(),
        remedy: "XA COMMIT or XA ROLLBACK for each on the primary, as its transaction manager decides".to_owned(),
    })
}

/// Restores `server_id`, `tx_read_only` and Quorate's own tables if they were changed or dropped. Returns the names of
/// the restored items.
///
/// # Errors
/// If a statement fails or `limit` expires.
pub async fn restore_system_objects(
    session: &mut Session,
    role: Role,
    server_id: u32,
    limit: Duration,
) -> Result<Vec<&'static str>, SqlError> {
    const OPERATION: &str = "restore system objects";
    let deadline = Deadline::after(limit);
    let sql = "SELECT @@GLOBAL.server_id, CAST(@@GLOBAL.tx_read_only AS UNSIGNED), @@datadir";
    let row = session.row(OPERATION, sql, deadline.left()).await?;
    let mut restored = Vec::new();
    if cell(&row, 0) != Some(server_id) {
        let sql = format!("SET GLOBAL server_id={server_id}");
        session.execute(OPERATION, &sql, deadline.left()).await?;
        restored.push("server_id");
    }
    if cell(&row, 1) == Some(1_u8) {
        session
            .execute(OPERATION, "SET GLOBAL tx_read_only=0", deadline.left())
            .await?;
        restored.push("tx_read_only");
    }
    let datadir = PathBuf::from(cell::<String>(&row, 2).unwrap_or_default());
    if role.is_open() && own_tables::lack_files(&datadir) {
        let created = own_tables::create(session, deadline).await;
        // Reset even after a failure, because this session may outlive the primary role.
        session
            .execute(OPERATION, "SET SESSION sql_log_bin=0", deadline.left())
            .await?;
        created?;
        restored.push("the tables of `quorate`");
    }
    Ok(restored)
}
