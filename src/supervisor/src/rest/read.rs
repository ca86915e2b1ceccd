//! The read-only endpoints.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::ACCEPT;
use axum::response::{IntoResponse, Response};
use quorate_api::rest::{
    CallerView, ClusterQuery, DoctorView, EpochList, EpochView, ErrorBody, EventPage, EventQuery, ExplainView,
    HistoryView, RaftView, RouteView, StatusView,
};

use super::api::Api;
use super::assemble::{self, clock_notices, network_warnings, script_notices};
use super::auth::Viewer;
use super::cluster_ref::ClusterRef;
use super::error::ApiError;
use super::extract::{Path, Query};
use super::keys::ClusterAccess as _;
use super::views::{self, EngineClusters};
use super::watch;

type Answer<T> = Result<Json<T>, ApiError>;

/// The name, role and clusters of the caller's token.
#[utoipa::path(get, path = "/v1/whoami", tag = "read", security(("bearer" = [])), responses(
    (status = 200, body = CallerView), (status = 401, body = ErrorBody)))]
pub(super) async fn whoami(caller: Viewer) -> Json<CallerView> {
    Json(CallerView {
        name: caller.name,
        role: caller.role,
        clusters: caller.clusters,
    })
}

/// The status of every cluster.
///
/// A follower answers from its own observations, with `from_leader` set to false.
#[utoipa::path(get, path = "/v1/status", tag = "read", security(("bearer" = [])), responses(
    (status = 200, body = StatusView), (status = 401, body = ErrorBody)))]
pub(super) async fn status(caller: Viewer, State(api): State<Arc<Api>>) -> Answer<StatusView> {
    let mut status = assemble::status(&api, caller.clusters.clone()).await?;
    if !caller.is_restricted() {
        assemble::add_site(&api, &mut status).await?;
    }
    Ok(Json(status))
}

/// Lag, request rate and time without writes in the last five minutes, as this supervisor sampled them.
#[utoipa::path(get, path = "/v1/history", tag = "read", security(("bearer" = [])), responses(
    (status = 200, body = HistoryView), (status = 401, body = ErrorBody)))]
pub(super) async fn history(caller: Viewer, State(api): State<Arc<Api>>) -> Json<HistoryView> {
    let clusters = api.history.of(api.visible(&caller)).await;
    Json(HistoryView { clusters })
}

/// The most recent epochs, each with its evidence.
#[utoipa::path(get, path = "/v1/epochs", tag = "read", security(("bearer" = [])), params(ClusterQuery), responses(
    (status = 200, body = EpochList),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 422, body = ErrorBody)))]
pub(super) async fn epochs(
    caller: Viewer,
    State(api): State<Arc<Api>>,
    Query(query): Query<ClusterQuery>,
) -> Answer<EpochList> {
    let cluster = api.cluster(&caller, query.cluster.as_deref())?;
    Ok(Json(EpochList {
        epochs: api.state(&cluster).history.iter().map(views::epoch).collect(),
    }))
}

/// One epoch.
///
/// The leader answers, because a follower may not know the epoch's outcome yet. Without a leader, every supervisor
/// answers.
#[utoipa::path(get, path = "/v1/epochs/{epoch}", tag = "read", security(("bearer" = [])),
    params(("epoch" = u64, Path, description = "Its number"), ClusterQuery), responses(
    (status = 200, body = EpochView), (status = 421, body = ErrorBody),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 422, body = ErrorBody)))]
pub(super) async fn epoch(
    caller: Viewer,
    State(api): State<Arc<Api>>,
    Path(number): Path<u64>,
    Query(query): Query<ClusterQuery>,
) -> Answer<EpochView> {
    api.reject_if_follower()?;
    let state = api.state(&api.cluster(&caller, query.cluster.as_deref())?);
    let found = state.history.iter().find(|record| record.epoch.0 == number);
    found
        .map(|record| Json(views::epoch(record)))
        .ok_or_else(|| ApiError::unknown("epoch", &number.to_string()))
}

/// The leader's plan: its actions, their reasons, and the actions that are deferred.
///
/// Without a leader, every supervisor answers from its own observations.
#[utoipa::path(get, path = "/v1/explain", tag = "read", security(("bearer" = [])), params(ClusterQuery), responses(
    (status = 200, body = ExplainView),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn explain(
    caller: Viewer,
    State(api): State<Arc<Api>>,
    Query(query): Query<ClusterQuery>,
) -> Answer<ExplainView> {
    api.reject_if_follower()?;
    let clusters = api.scope(&caller, query.cluster.as_deref())?;
    let group = api.group();
    let mut view = if clusters.iter().any(ClusterRef::is_mariadb) {
        let cluster = api.cluster(&caller, query.cluster.as_deref())?;
        api.inspect(cluster, move |machine, now| views::explain(machine, now, group))
            .await?
    } else {
        api.inspect_all(move |controllers, now| views::explain_supervisors(controllers.tier(), now, group))
            .await?
    };
    let engines = EngineClusters::read(&api.engines, &api.components, &clusters);
    view.reasons
        .extend(engines.summaries.iter().filter_map(views::paused_reason));
    (view.redis, view.seaweedfs) = (engines.redis, engines.seaweedfs);
    Ok(Json(view))
}

/// Findings of one cluster or of all.
///
/// The leader answers; while there is none, every supervisor does, from its own observations.
#[utoipa::path(get, path = "/v1/doctor", tag = "read", security(("bearer" = [])), params(ClusterQuery), responses(
    (status = 200, body = DoctorView),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn doctor(
    caller: Viewer,
    State(api): State<Arc<Api>>,
    Query(query): Query<ClusterQuery>,
) -> Answer<DoctorView> {
    api.reject_if_follower()?;
    let clusters = api.scope(&caller, query.cluster.as_deref())?;
    let engines = EngineClusters::read(&api.engines, &api.components, &clusters);
    let group = api.group();
    let of_hosts = [network_warnings(&api), clock_notices(&api), script_notices(&api)].concat();
    let doctor = api.inspect_all(move |controllers, now| {
        let mut doctor = views::doctor(controllers, now, &group, &clusters);
        views::add_undeclared(
            &mut doctor,
            controllers
                .undeclared(now)
                .filter(|(id, _)| caller.may_see(id.as_str())),
        );
        views::add_removed(
            &mut doctor,
            controllers.removed().filter(|id| caller.may_see(id.as_str())).cloned(),
        );
        let unconfigured = controllers.tier().findings();
        let visible = unconfigured.iter().filter(|(name, _)| caller.may_see(name));
        views::extend(
            &mut doctor,
            visible.map(|(_, it)| views::finding(it)).chain(engines.findings),
        );
        if query.cluster.is_none() && !caller.is_restricted() {
            views::extend(&mut doctor, of_hosts.into_iter());
            let tier = controllers.tier();
            let inference = tier.inference.status(now).into_iter().flat_map(|it| it.findings);
            views::extend(&mut doctor, inference.chain(tier.s3_routers.findings(now)));
        }
        doctor
    });
    Ok(Json(api.certificates.add_findings(doctor.await?)))
}

/// The events of all engines in log order. As server-sent events with `Accept: text/event-stream`.
#[utoipa::path(get, path = "/v1/events", tag = "read", security(("bearer" = [])), params(EventQuery), responses(
    (status = 200, body = EventPage),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 422, body = ErrorBody)))]
pub(super) async fn events(
    caller: Viewer,
    State(api): State<Arc<Api>>,
    headers: HeaderMap,
    Query(query): Query<EventQuery>,
) -> Result<Response, ApiError> {
    let accepts = headers.get(ACCEPT).and_then(|accept| accept.to_str().ok());
    if accepts.is_some_and(|accept| accept.contains("text/event-stream")) {
        return watch::events(caller, State(api), Query(query)).await;
    }
    let limit = query.limit.unwrap_or(100);
    watch::within_bounds(&query)?;
    let sources = watch::sources(&api, &caller, &query)?;
    Ok(Json(sources.page(&api.node.state(), query.after, usize::from(limit))).into_response())
}

/// The supervisors as a Raft group.
#[utoipa::path(get, path = "/v1/raft", tag = "read", security(("bearer" = [])), responses(
    (status = 200, body = RaftView), (status = 401, body = ErrorBody)))]
pub(super) async fn raft(_: Viewer, State(api): State<Arc<Api>>) -> Answer<RaftView> {
    let group = api.group();
    let seen = api.inspect_all(move |controllers, now| group.with_reachability(controllers.tier(), now).0.view);
    seen.await.map(Json)
}

/// The route table that routers receive.
#[utoipa::path(get, path = "/v1/routes", tag = "read", security(("bearer" = [])), params(ClusterQuery), responses(
    (status = 200, body = RouteView),
    (status = 400, body = ErrorBody), (status = 401, body = ErrorBody), (status = 403, body = ErrorBody),
    (status = 404, body = ErrorBody), (status = 421, body = ErrorBody), (status = 422, body = ErrorBody),
    (status = 503, body = ErrorBody)))]
pub(super) async fn routes(
    caller: Viewer,
    State(api): State<Arc<Api>>,
    Query(query): Query<ClusterQuery>,
) -> Answer<RouteView> {
    api.require_leader()?;
    let cluster = api.cluster(&caller, query.cluster.as_deref())?;
    let routes = api.routes(&cluster)?;
    let table = routes.borrow().as_ref().map(|issued| views::route(&issued.table));
    table.map(Json).ok_or_else(|| ApiError::not_leader(None))
}
