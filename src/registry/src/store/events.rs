//! The history of deployments, which also identifies repeated requests.

use mysql_async::prelude::Queryable;
use quorate_model::UnixMillis;

use super::Locked;
use crate::Result;
use crate::rollout::Event;
use crate::wire::{EventView, Filter};

const EVENTS_KEPT: u64 = 10_000;

/// The request that caused an event.
#[derive(Clone, Copy)]
pub(crate) struct Origin<'a> {
    pub(crate) pool: &'a str,
    pub(crate) author: &'a str,
    pub(crate) request_id: Option<&'a str>,
}

pub(crate) async fn append(tx: &mut Locked, origin: Origin<'_>, event: &Event, now: UnixMillis) -> Result<()> {
    let sql = "INSERT INTO registry_events (at_ms, pool, model, author, request_id, event) VALUES (?, ?, ?, ?, ?, ?)";
    let json = serde_json::to_string(event)?;
    tx.exec_drop(
        sql,
        (
            now.0,
            origin.pool,
            event.model.as_str(),
            origin.author,
            origin.request_id,
            json,
        ),
    )
    .await?;
    if let Some(expired) = tx.last_insert_id().and_then(|id| id.checked_sub(EVENTS_KEPT)) {
        tx.exec_drop("DELETE FROM registry_events WHERE id <= ?", (expired,))
            .await?;
    }
    Ok(())
}

/// The last event of an earlier request with the same id.
pub(crate) async fn of_request(tx: &mut Locked, origin: Origin<'_>, model: &str) -> Result<Option<Event>> {
    let sql =
        "SELECT event FROM registry_events WHERE request_id = ? AND pool = ? AND model = ? ORDER BY id DESC LIMIT 1";
    let json: Option<String> = tx.exec_first(sql, (origin.request_id, origin.pool, model)).await?;
    Ok(json.map(|json| serde_json::from_str(&json)).transpose()?)
}

/// Newest first.
pub(crate) async fn recent(db: &mut impl Queryable, filter: &Filter, limit: usize) -> Result<Vec<EventView>> {
    let sql = "SELECT at_ms, pool, author, event FROM registry_events \
               WHERE (? IS NULL OR pool = ?) AND (? IS NULL OR model = ?) ORDER BY id DESC LIMIT ?";
    let (pool, model) = (filter.pool.as_deref(), filter.model.as_deref());
    let rows: Vec<(u64, String, String, String)> = db.exec(sql, (pool, pool, model, model, limit)).await?;
    // A later release may have stored other kinds of events.
    let views = rows.into_iter().filter_map(|(at_ms, pool, author, json)| {
        let event: Event = serde_json::from_str(&json).ok()?;
        Some(EventView {
            at_ms,
            pool,
            author,
            message: event.to_string(),
            event,
        })
    });
    Ok(views.collect())
}
