//! Server-sent events.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::stream::{self, Stream, StreamExt as _};
use quorate_api::rest::{ClusterQuery, ErrorBody, ErrorCode, EventQuery, EventView, RouteView};
use serde::Serialize;
use tokio::sync::OwnedSemaphorePermit;

use super::api::Api;
use super::auth::Viewer;
use super::error::ApiError;
use super::extract::Query;
use super::views::{self, EventSources};

/// The interval of keep-alive comments, so that proxies do not close an idle stream.
const KEEP_ALIVE: Duration = Duration::from_secs(10);
/// Events read from the state at once.
const PAGE: usize = 256;

/// Stream the events of all engines in log order, from `after` or from now on. `event: gap` means that some are no
/// longer stored.
#[utoipa::path(get, path = "/v1/events/stream", tag = "read", security(("bearer" = [])), params(EventQuery), responses(
    (status = 200, body = EventView, content_type = "text/event-stream"),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 422, body = ErrorBody), (status = 429, body = ErrorBody)))]
pub(super) async fn events(
    caller: Viewer,
    State(api): State<Arc<Api>>,
    Query(query): Query<EventQuery>,
) -> Result<Response, ApiError> {
    within_bounds(&query)?;
    sources(&api, &caller, &query)?;
    let states = api.node.watch_state();
    let after = query.after.unwrap_or_else(|| states.borrow().state.index);
    let permit = permit(&api)?;
    // The clusters are selected again for each page, because one may have been added or removed.
    let shared = api.clone();
    let select = move || sources(&shared, &caller, &query).ok();
    let begin = (select, states, after, permit);
    let pages = stream::unfold(begin, |(select, mut states, after, permit)| async move {
        loop {
            let tier = states.borrow_and_update().state.clone();
            let page = select()?.page(&tier, Some(after), PAGE);
            if !page.events.is_empty() {
                let gap = page.gap.then(|| Event::default().event("gap").data("{}"));
                let events = page.events.iter().map(|event| json(event).id(event.index.to_string()));
                let events: Vec<Event> = gap.into_iter().chain(events).collect();
                return Some((stream::iter(events), (select, states, page.next, permit)));
            }
            states.changed().await.ok()?;
        }
    });
    Ok(respond(&api, pages.flatten().map(Ok)))
}

/// The event lists that a query selects.
pub(super) fn sources(api: &Api, caller: &Viewer, query: &EventQuery) -> Result<EventSources, ApiError> {
    Ok(EventSources {
        clusters: api.select(caller, query.cluster.as_deref())?,
        // Whether to include the events that belong to no cluster.
        tier: query.cluster.is_none() && caller.clusters.is_none(),
    })
}

pub(super) fn within_bounds(query: &EventQuery) -> Result<(), ApiError> {
    query.out_of_bounds().map_or(Ok(()), |(problem, hint)| {
        Err(ApiError::new(ErrorCode::Malformed, problem, hint))
    })
}

/// The route table, now and whenever it changes.
#[utoipa::path(get, path = "/v1/routes/watch", tag = "read", security(("bearer" = [])), params(ClusterQuery), responses(
    (status = 200, body = RouteView, content_type = "text/event-stream"),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 429, body = ErrorBody), (status = 503, body = ErrorBody)))]
pub(super) async fn routes(
    caller: Viewer,
    State(api): State<Arc<Api>>,
    Query(query): Query<ClusterQuery>,
) -> Result<Response, ApiError> {
    api.require_leader()?;
    let cluster = api.cluster(&caller, query.cluster.as_deref())?;
    let permit = permit(&api)?;
    let mut tables = api.routes(&cluster)?;
    tables.mark_changed();
    let events = stream::unfold((tables, permit), |(mut tables, permit)| async move {
        loop {
            tables.changed().await.ok()?;
            let table = tables
                .borrow_and_update()
                .as_ref()
                .map(|issued| views::route(&issued.table));
            if let Some(table) = table {
                return Some((Ok(json(&table)), (tables, permit)));
            }
        }
    });
    Ok(respond(&api, events))
}

fn json(value: &impl Serialize) -> Event {
    Event::default()
        .json_data(value)
        .unwrap_or_else(|_| Event::default().event("error"))
}

fn permit(api: &Api) -> Result<OwnedSemaphorePermit, ApiError> {
    let busy = || ApiError::new(ErrorCode::Busy, "too many streams are open", "close some, or poll");
    api.streams.clone().try_acquire_owned().map_err(|_| busy())
}

/// Ends the stream when the supervisor stops, so that it does not delay the shutdown.
fn respond(api: &Api, events: impl Stream<Item = Result<Event, !>> + Send + 'static) -> Response {
    let stop = api.stop.clone();
    let events = events.take_until(async move { stop.cancelled().await });
    Sse::new(events)
        .keep_alive(KeepAlive::new().interval(KEEP_ALIVE))
        .into_response()
}
