//! The record of the enabled scheduler events (`CREATE EVENT`), in the table `quorate.schedule`.

use std::time::Duration;

use quorate_model::mariadb::GtidSet;
use serde::{Deserialize, Serialize};

use super::{EventName, Schedule};
use crate::error::SqlError;
use crate::own_tables::WITHOUT_STRICT_MODE;
use crate::session::{Deadline, Session, cell, column};
use crate::sql::literal;

const OPERATION: &str = "record the scheduled events";
/// `ER_NO_SUCH_TABLE`
const NO_SUCH_TABLE: u16 = 1146;
/// The record is rewritten after this many transactions, so that the next primary has little binlog to read.
const STALE_AFTER: u64 = 100_000;

/// The content of `quorate.schedule`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Record {
    /// The record is accurate up to this position. Later binlog statements override it.
    pub(super) position: GtidSet,
    pub(super) schedule: Schedule,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    #[serde(flatten)]
    event: EventName,
    enabled: bool,
}

/// Records the events of an open primary if they differ from `last`, or `last` is stale. Returns the current record.
///
/// # Errors
/// If `limit` expires, or the table is missing because an early version initialised the server.
pub async fn record_events(session: &mut Session, last: Option<Record>, limit: Duration) -> Result<Record, SqlError> {
    let deadline = Deadline::after(limit);
    let last = match last {
        Some(last) => last,
        None => read(session, deadline).await?,
    };
    // The position is read first, so that a change between the two queries is seen twice instead of being missed.
    let answer = session
        .row(OPERATION, "SELECT @@gtid_binlog_pos", deadline.left())
        .await?;
    // `split_local().0` is the position without the local domain.
    let position: GtidSet = cell::<String>(&answer, 0)
        .unwrap_or_default()
        .parse::<GtidSet>()
        .unwrap_or_default()
        .split_local()
        .0;
    let schedule = current_events(session, &last.schedule, deadline).await?;
    if schedule == last.schedule && last.position.missing_count(&position) < STALE_AFTER {
        return Ok(last);
    }
    let record = Record { position, schedule };
    write(session, &record, deadline).await?;
    Ok(record)
}

/// The server's current events. A `SLAVESIDE_DISABLED` event keeps its state from `known`.
async fn current_events(session: &mut Session, known: &Schedule, deadline: Deadline) -> Result<Schedule, SqlError> {
    let sql = "SELECT EVENT_SCHEMA, EVENT_NAME, STATUS FROM information_schema.EVENTS";
    let rows = session.rows(OPERATION, sql, deadline.left()).await?;
    let entries = rows.iter().filter_map(|row| {
        let schema = column::<String>(row, "EVENT_SCHEMA")?;
        let event = EventName::new(&schema, &column::<String>(row, "EVENT_NAME")?);
        let enabled = match column::<String>(row, "STATUS")?.as_str() {
            "ENABLED" => true,
            "DISABLED" => false,
            _ => *known.0.get(&event)?,
        };
        Some((event, enabled))
    });
    Ok(Schedule(entries.collect()))
}

pub(super) async fn read(session: &mut Session, deadline: Deadline) -> Result<Record, SqlError> {
    let sql = "SELECT position, events FROM quorate.schedule WHERE id = 1";
    let rows = match session.rows(OPERATION, sql, deadline.left()).await {
        // The data directory predates the table, so the binlog is the only source.
        Err(error) if error.server_code() == Some(NO_SUCH_TABLE) => return Ok(Record::default()),
        rows => rows?,
    };
    let Some(row) = rows.first() else {
        return Ok(Record::default());
    };
    let unexpected = |detail: String| SqlError::Unexpected {
        operation: OPERATION,
        detail,
    };
    let position: String = cell(row, 0).unwrap_or_default();
    let events: String = cell(row, 1).unwrap_or_default();
    let entries: Vec<Entry> = serde_json::from_str(&events).map_err(|error| unexpected(error.to_string()))?;
    Ok(Record {
        position: position
            .parse()
            .map_err(|error: quorate_model::mariadb::ParseGtidError| unexpected(error.to_string()))?,
        schedule: Schedule(entries.into_iter().map(|entry| (entry.event, entry.enabled)).collect()),
    })
}

async fn write(session: &mut Session, record: &Record, deadline: Deadline) -> Result<(), SqlError> {
    let entries: Vec<Entry> = record
        .schedule
        .0
        .iter()
        .map(|(event, enabled)| Entry {
            event: event.clone(),
            enabled: *enabled,
        })
        .collect();
    let events = serde_json::to_string(&entries).map_err(|error| SqlError::Unexpected {
        operation: OPERATION,
        detail: error.to_string(),
    })?;
    let sql = format!(
        "{WITHOUT_STRICT_MODE} REPLACE INTO quorate.schedule (id, position, events) VALUES (1, {}, {})",
        literal(&record.position.to_string()),
        literal(&events)
    );
    session.enable_binlog(OPERATION, deadline.left()).await?;
    session.execute(OPERATION, &sql, deadline.left()).await
}
