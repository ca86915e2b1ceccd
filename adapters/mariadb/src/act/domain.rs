//! From here on what clients write is the history that all nodes share.

use std::time::Duration;

use mysql_async::Row;
use quorate_model::mariadb::HISTORY_DOMAIN;

use super::ActError;
use crate::error::SqlError;
use crate::secrets::REPLICATION_USER;
use crate::session::{Deadline, Session, column};

const OPERATION: &str = "end the sessions that began before the promotion";

/// Whoever writes nothing of their own: threads of the server itself, and replicas. A replica that is just connecting does not show
/// as a reader of the binlog yet, and an end at that moment can stop its replication for good (1595).
const NEVER_WRITE: [&str; 3] = ["system user", "event_scheduler", REPLICATION_USER];
/// Between two looks at sessions that were killed.
const POLL: Duration = Duration::from_millis(1);

/// Switches the domain and ends every session that is older: a session keeps the domain with which it began, replicas ignore
/// the local one, and they acknowledge what they ignore. The agent's own sessions stay. They log nothing
/// ([`Session::write_history`]).
pub(super) async fn write_for_all(session: &mut Session, deadline: Deadline) -> Result<(), ActError> {
    let switch = format!("SET GLOBAL gtid_domain_id={HISTORY_DOMAIN}; SHOW PROCESSLIST");
    let sets = session.row_sets(OPERATION, &switch, deadline.left()).await?;
    let older = clients(sets.last().map_or(&[], Vec::as_slice), session.id());
    for id in &older {
        let kill = format!("KILL CONNECTION {id}");
        session
            .execute(OPERATION, &kill, deadline.left())
            .await
            .or_else(already_gone)?;
    }
    let mut left = older.clone();
    while !left.is_empty() {
        if deadline.passed() {
            return Err(ActError::OldSessions { ids: left });
        }
        tokio::time::sleep(POLL).await;
        let present = session.rows(OPERATION, "SHOW PROCESSLIST", deadline.left()).await?;
        let present = clients(&present, session.id());
        left.retain(|id| present.contains(id));
    }
    Ok(())
}

/// Whoever may write and is not logged in as `own` is. Nobody who reads the binlog writes, whatever the account.
fn clients(rows: &[Row], own: u32) -> Vec<u32> {
    let text = |row: &Row, name: &str| column::<String>(row, name).unwrap_or_default();
    let all: Vec<(u32, String)> = rows
        .iter()
        .filter(|row| text(row, "Command") != "Binlog Dump")
        .filter_map(|row| Some((column::<u32>(row, "Id")?, text(row, "User"))))
        .collect();
    let agent = all.iter().find(|(id, _)| *id == own).map(|(_, user)| user.clone());
    all.into_iter()
        .filter(|(_, user)| !NEVER_WRITE.contains(&user.as_str()) && Some(user) != agent.as_ref())
        .map(|(id, _)| id)
        .collect()
}

fn already_gone(error: SqlError) -> Result<(), SqlError> {
    const ER_NO_SUCH_THREAD: u16 = 1094;
    if error.server_code() == Some(ER_NO_SUCH_THREAD) {
        Ok(())
    } else {
        Err(error)
    }
}
