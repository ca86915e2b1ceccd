//! Enables the scheduled events on a new primary.
//!
//! Which events were enabled is read from the table `quorate.schedule` (`record`), and from the binlog after the
//! position stored there.

use std::path::Path;
use std::time::Duration;

use mysql_async::Row;
use quorate_sql::quote::{identifier, qualified};

use super::log::changes_after;
use super::{EventName, record};
use crate::connect::Connector;
use crate::error::SqlError;
use crate::session::{Deadline, Session, column};
use crate::sql::literal;

const OPERATION: &str = "take over the scheduled events";

/// The result of enabling the events.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Resumed {
    /// The number of events that were enabled.
    pub enabled: usize,
    /// Events that run nowhere, and why.
    pub skipped: Vec<String>,
}

/// Enables exactly the events that were enabled on the previous primary, keeping their definer, SQL mode and character
/// set. It writes nothing to the binlog, so replicas are unaffected. It is idempotent, also after an interruption.
///
/// # Errors
/// If `limit` expires, or the binlog cannot be read.
pub async fn resume_events(connector: &Connector, binlog_index: &Path, limit: Duration) -> Result<Resumed, SqlError> {
    let deadline = Deadline::after(limit);
    // A dedicated session, because it is left with the last event's settings.
    let session = &mut connector.connect(deadline.left()).await?;
    let sql = "SELECT EVENT_SCHEMA, EVENT_NAME, DEFINER, SQL_MODE, CHARACTER_SET_CLIENT, COLLATION_CONNECTION \
               FROM information_schema.EVENTS WHERE STATUS = 'SLAVESIDE_DISABLED'";
    let waiting = session.rows(OPERATION, sql, deadline.left()).await?;
    if waiting.is_empty() {
        return Ok(Resumed::default());
    }
    let recorded = record::read(session, deadline).await?;
    let mut schedule = recorded.schedule;
    let (index, position) = (binlog_index.to_owned(), recorded.position);
    let changes = tokio::task::spawn_blocking(move || changes_after(&index, &position)).await;
    let unreadable = |detail: String| SqlError::Unexpected {
        operation: OPERATION,
        detail,
    };
    changes
        .map_err(|error| unreadable(error.to_string()))?
        .map_err(|error| unreadable(format!("{error}")))?
        .into_iter()
        .for_each(|change| schedule.apply(change));

    let mut resumed = Resumed::default();
    for row in &waiting {
        let Some(event) = ReplicatedEvent::from_row(row) else {
            continue;
        };
        let Some(enabled) = schedule.0.get(&event.key()).copied() else {
            let name = event.name();
            resumed
                .skipped
                .push(format!("{name}: it is not known whether it was enabled"));
            continue;
        };
        match event.alter(session, enabled, deadline).await {
            Ok(()) => resumed.enabled += usize::from(enabled),
            Err(error) if error.server_code().is_some() => resumed.skipped.push(format!("{}: {error}", event.name())),
            Err(error) => return Err(error),
        }
    }
    Ok(resumed)
}

/// An event that waits to be enabled or disabled.
struct ReplicatedEvent {
    schema: String,
    name: String,
    definer: String,
    sql_mode: String,
    client: String,
    collation: String,
}

impl ReplicatedEvent {
    fn from_row(row: &Row) -> Option<Self> {
        Some(Self {
            schema: column(row, "EVENT_SCHEMA")?,
            name: column(row, "EVENT_NAME")?,
            definer: column(row, "DEFINER")?,
            sql_mode: column(row, "SQL_MODE")?,
            client: column(row, "CHARACTER_SET_CLIENT")?,
            collation: column(row, "COLLATION_CONNECTION")?,
        })
    }

    fn key(&self) -> EventName {
        EventName::new(&self.schema, &self.name)
    }

    fn name(&self) -> String {
        qualified(&self.schema, &self.name)
    }

    /// `ALTER EVENT` stores the session's SQL mode and character set at execution. The statement is therefore prepared
    /// first, under known settings, and executed under the event's own.
    async fn alter(&self, session: &mut Session, enabled: bool, deadline: Deadline) -> Result<(), SqlError> {
        let definer = match self.definer.rsplit_once('@') {
            Some((user, host)) => format!("{}@{}", identifier(user), identifier(host)),
            None => identifier(&self.definer),
        };
        let state = if enabled { "ENABLE" } else { "DISABLE" };
        let text = format!("ALTER DEFINER={definer} EVENT {} {state}", self.name());
        let steps = [
            "SET NAMES utf8mb4".to_owned(),
            "SET SESSION sql_log_bin=0, sql_mode=''".to_owned(),
            format!("PREPARE quorate_event FROM {}", literal(&text)),
            format!(
                "SET SESSION sql_mode={}, character_set_client={}, collation_connection={}",
                literal(&self.sql_mode),
                literal(&self.client),
                literal(&self.collation)
            ),
            "EXECUTE quorate_event".to_owned(),
        ];
        for step in &steps {
            session.execute(OPERATION, step, deadline.left()).await?;
        }
        Ok(())
    }
}
