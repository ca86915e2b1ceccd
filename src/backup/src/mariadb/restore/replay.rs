//! Applies the archived binlog as a relay log, so that it has the same effect as on a replica.

use mysql_async::Row;
use quorate_copy::{LONG, Session, bytes, field, text};
use quorate_model::mariadb::GtidSet;
use quorate_sql::quote::hex_upper;
use tokio::time::Instant;

use super::Outcome;
use super::virtual_indexes::Dropped;
use crate::{Context as _, Error, Progress, Result};

/// The file with the transactions between the base and the target.
pub(super) const RELAY_LOG: &str = "relay.000001";

/// A row that is not found, and a corrupt index.
const INDEX_ERRORS: [&str; 3] = ["1032", "1034", "1712"];

/// Applies the whole relay log, and fails unless the server is then exactly at `target`.
pub(super) async fn apply(
    session: &mut Session,
    start: &GtidSet,
    target: &GtidSet,
    outcome: &mut Outcome,
    progress: &Progress,
) -> Result<()> {
    let memory_tables = "SELECT 1 FROM information_schema.TABLES WHERE ENGINE = 'MEMORY' AND TABLE_SCHEMA NOT IN ('information_schema', 'performance_schema', 'sys') LIMIT 1";
    if !session.all_within::<Row>(LONG, memory_tables).await?.is_empty() {
        // MEMORY tables are empty in a base backup, so changes to their rows would stop the replay. A filter would skip their DDL too.
        session
            .run("SET GLOBAL slave_exec_mode=IDEMPOTENT, GLOBAL log_warnings=0")
            .await?;
    }
    session.run(format!("SET GLOBAL gtid_slave_pos='{start}'")).await?;
    // The host is required but never contacted: only the SQL thread runs.
    session.run(format!("CHANGE MASTER TO MASTER_HOST='archive.invalid', MASTER_USE_GTID=no, RELAY_LOG_FILE='{RELAY_LOG}', RELAY_LOG_POS=4")).await?;
    let mut indexes = Dropped::default();
    let stopped = loop {
        session.run("START SLAVE SQL_THREAD").await?;
        let stopped = wait(session, target, progress).await?;
        let error = field(&session.one("SHOW SLAVE STATUS").await?, "Last_SQL_Errno").unwrap_or_default();
        if !INDEX_ERRORS.contains(&error.as_str()) || !Box::pin(indexes.drop_more(session)).await? {
            break stopped;
        }
    };
    let reached = text(&session.one::<Row>("SELECT @@gtid_slave_pos").await?, 0);
    let reached: GtidSet = reached.parse().context("cannot read the scratch server's position")?;
    if !(reached.covers(target) && target.covers(&reached)) {
        return Err(Error::damaged(format!(
            "the binlog replay ended at GTID {reached} instead of {target}: {stopped}; choose a target before that point or after the next base backup"
        )));
    }
    session.run("STOP SLAVE").await?;
    session.run("RESET SLAVE ALL").await?;
    indexes.rebuild(session, outcome).await
}

/// Waits until the applier can go no further, and returns the reason.
async fn wait(session: &mut Session, target: &GtidSet, progress: &Progress) -> Result<String> {
    let wait = format!("SELECT MASTER_GTID_WAIT('{target}', 0.5)");
    let (mut applied, mut advanced) = (0, Instant::now());
    while text(&session.one::<Row>(&wait).await?, 0) != "0" {
        let status = session.one::<Row>("SHOW SLAVE STATUS").await?;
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
        } else if advanced.elapsed() > LONG {
            return Ok(format!("no progress for {} s", LONG.as_secs()));
        }
    }
    Ok("the archived binlog ends there".to_owned())
}

/// Rolls back XA transactions that were not committed at the target. They would hold their locks indefinitely.
pub(super) async fn roll_back_prepared(session: &mut Session, outcome: &mut Outcome) -> Result<()> {
    for row in session.all::<Row>("XA RECOVER").await? {
        let data = bytes(&row, 3).unwrap_or_default();
        let (global, branch) = data.split_at(text(&row, 1).parse::<usize>().unwrap_or(0).min(data.len()));
        let xid = format!("{},{},{}", hex_upper(global), hex_upper(branch), text(&row, 0));
        session.all_within::<Row>(LONG, &format!("XA ROLLBACK {xid}")).await?;
        outcome.note(format!(
            "XA transaction {xid} was prepared but not committed, and is not included"
        ));
    }
    Ok(())
}
