//! Switches a new primary from the local GTID domain to the replicated one, `HISTORY_DOMAIN`.

use std::time::Duration;

use mysql_async::Row;
use quorate_model::mariadb::HISTORY_DOMAIN;

use super::ActError;
use crate::error::SqlError;
use crate::secrets::REPLICATION_USER;
use crate::session::{Deadline, Session, column};

const OPERATION: &str = "end the sessions that began before the promotion";

/// The users that are never killed: the server's own threads, and replicas. A replica that is still connecting does not
/// show as `Binlog Dump` yet, and killing it then can stop its replication permanently (error 1595).
const NON_WRITING_USERS: [&str; 3] = ["system user", "event_scheduler", REPLICATION_USER];
/// The interval between checks that the killed sessions have ended.
const POLL: Duration = Duration::from_millis(1);

/// Sets the global `gtid_domain_id` and kills all older client sessions. A session keeps the domain that it started
/// with, and replicas acknowledge transactions of the local domain without storing them. The agent's own sessions stay,
/// because they do not write to the binlog by default ([`Session::enable_binlog`]).
pub(super) async fn switch_to_replicated_domain(session: &mut Session, deadline: Deadline) -> Result<(), ActError> {
    let switch = format!("SET GLOBAL gtid_domain_id={HISTORY_DOMAIN}; SHOW PROCESSLIST");
    let sets = session.row_sets(OPERATION, &switch, deadline.left()).await?;
    let older = clients(sets.last().map_or(&[], Vec::as_slice), session.id());
    for id in &older {
        let kill = format!("KILL CONNECTION {id}");
        session
            .execute(OPERATION, &kill, deadline.left())
            .await
            .or_else(ignore_unknown_thread)?;
    }
    let mut remaining = older.clone();
    while !remaining.is_empty() {
        if deadline.has_expired() {
            return Err(ActError::OldSessions { ids: remaining });
        }
        tokio::time::sleep(POLL).await;
        let present = session.rows(OPERATION, "SHOW PROCESSLIST", deadline.left()).await?;
        let present = clients(&present, session.id());
        remaining.retain(|id| present.contains(id));
    }
    Ok(())
}

/// The sessions that could write. Excludes the user of session `own_session_id`, and binlog dump threads of any user.
fn clients(rows: &[Row], own_session_id: u32) -> Vec<u32> {
    let text = |row: &Row, name: &str| column::<String>(row, name).unwrap_or_default();
    let all: Vec<(u32, String)> = rows
        .iter()
        .filter(|row| text(row, "Command") != "Binlog Dump")
        .filter_map(|row| Some((column::<u32>(row, "Id")?, text(row, "User"))))
        .collect();
    let agent = all
        .iter()
        .find(|(id, _)| *id == own_session_id)
        .map(|(_, user)| user.clone());
    all.into_iter()
        .filter(|(_, user)| !NON_WRITING_USERS.contains(&user.as_str()) && Some(user) != agent.as_ref())
        .map(|(id, _)| id)
        .collect()
}

fn ignore_unknown_thread(error: SqlError) -> Result<(), SqlError> {
    const ER_NO_SUCH_THREAD: u16 = 1094;
    if error.server_code() == Some(ER_NO_SUCH_THREAD) {
        Ok(())
    } else {
        Err(error)
    }
}
