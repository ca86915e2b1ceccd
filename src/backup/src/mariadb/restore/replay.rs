//! Applies the archived binlog as a relay log, so that it has the same effect as on a replica.

use quorate_model::mariadb::GtidSet;
use tokio::time::Instant;

use super::Outcome;
use super::session::{SCAN_MAX, STATEMENT_MAX, Session, bytes, field, text};
use crate::{Context as _, Error, Progress, Result};

/// The file with the transactions between the base and the target.
pub(super) const RELAY_LOG: &str = "relay.000001";

/// Applies the whole relay log, and fails unless the server is then exactly at `target`.
pub(super) async fn apply(session: &mut Session, start: &GtidSet, target: &GtidSet, progress: &Progress) -> Result<()> {
    let memory_tables = "SELECT 1 FROM information_schema.TABLES WHERE ENGINE = 'MEMORY' AND TABLE_SCHEMA NOT IN ('information_schema', 'performance_schema', 'sys') LIMIT 1";
    if !session.query(memory_tables, SCAN_MAX).await?.is_empty() {
        // MEMORY tables are empty in a base backup, so changes to their rows would stop the replay. A filter would skip their DDL too.
        session
            .execute("SET GLOBAL slave_exec_mode=IDEMPOTENT, GLOBAL log_warnings=0")
            .await?;
    }
    session.execute(&format!("SET GLOBAL gtid_slave_pos='{start}'")).await?;
    // The host is required but never contacted: only the SQL thread runs.
    session.execute(&format!("CHANGE MASTER TO MASTER_HOST='archive.invalid', MASTER_USE_GTID=no, RELAY_LOG_FILE='{RELAY_LOG}', RELAY_LOG_POS=4")).await?;
    session.execute("START SLAVE SQL_THREAD").await?;
    let stopped = wait(session, target, progress).await?;
    let reached = text(&session.row("SELECT @@gtid_slave_pos", STATEMENT_MAX).await?, 0);
    let reached: GtidSet = reached.parse().context("cannot read the scratch server's position")?;
    if !(reached.covers(target) && target.covers(&reached)) {
        return Err(Error::damaged(format!(
            "the binlog replay ended at GTID {reached} instead of {target}: {stopped}; choose a target before that point or after the next base backup"
        )));
    }
    session.execute("STOP SLAVE").await?;
    session.execute("RESET SLAVE ALL").await
}

/// Waits until the applier can go no further, and returns the reason.
async fn wait(session: &mut Session, target: &GtidSet, progress: &Progress) -> Result<String> {
    let wait = format!("SELECT MASTER_GTID_WAIT('{target}', 0.5)");
    let (mut applied, mut advanced) = (0, Instant::now());
    while text(&session.row(&wait, STATEMENT_MAX).await?, 0) != "0" {
        let status = session.row("SHOW SLAVE STATUS", STATEMENT_MAX).await?;
        let value = |name: &str| field(&status, name).unwrap_or_default();
        if value("Slave_SQL_Running") != "Yes" {
            // The failed statement, which follows the message, can contain a password.
            let error = value("Last_SQL_Error");
            return Ok(format!(
                "error {}: {}",
                value("Last_SQL_Errno"),
                error.split(" Query: ").next().unwrap_or_default()
            ));
        }
        if value("Relay_Log_File") != RELAY_LOG {
            break;
        }
        let offset: u64 = value("Relay_Log_Pos").parse().unwrap_or_default();
        if offset > applied {
            progress.add(offset - applied);
            (applied, advanced) = (offset, Instant::now());
        } else if advanced.elapsed() > SCAN_MAX {
            return Ok(format!("no progress for {} s", SCAN_MAX.as_secs()));
        }
    }
    Ok("the archived binlog ends there".to_owned())
}

/// Rolls back XA transactions that were not committed at the target. They would hold their locks indefinitely.
pub(super) async fn roll_back_prepared(session: &mut Session, outcome: &mut Outcome) -> Result<()> {
    for row in session.query("XA RECOVER", STATEMENT_MAX).await? {
        let data = bytes(&row, 3).unwrap_or_default();
        let (global, branch) = data.split_at(text(&row, 1).parse::<usize>().unwrap_or(0).min(data.len()));
        let hex = |part: &[u8]| {
            part.iter()
                .map(|byte| format!("{byte:02x}"))
                .collect::<Vec<_>>()
                .concat()
        };
        let xid = format!("X'{}',X'{}',{}", hex(global), hex(branch), text(&row, 0));
        session.query(&format!("XA ROLLBACK {xid}"), SCAN_MAX).await?;
        outcome.note(format!(
            "XA transaction {xid} was prepared but not committed, and is not included"
        ));
    }
    Ok(())
}
