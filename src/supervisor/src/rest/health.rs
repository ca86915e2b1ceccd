//! Probes and metrics. They need no token, because they expose no secret.

use std::sync::Arc;

use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use quorate_api::log_queue;
use quorate_api::rest::ErrorCode;

use super::api::Api;
use super::error::ApiError;
use crate::runner::Voter as _;

/// Liveness probe. It ignores peers, so that their loss causes no restart.
#[utoipa::path(get, path = "/healthz", tag = "health", responses((status = 200, body = str)))]
pub(super) async fn healthz() -> &'static str {
    "ok\n"
}

/// Readiness probe: a leader is known. The leader itself also needs a recent acknowledgement by a quorum.
#[utoipa::path(get, path = "/readyz", tag = "health", responses(
    (status = 200, body = str), (status = 503, body = quorate_api::rest::ErrorBody)))]
pub(super) async fn readyz(State(api): State<Arc<Api>>) -> Result<&'static str, ApiError> {
    // `tier()` is the state machine for decisions that belong to no cluster. `may_act` requires that a quorum has
    // recently acknowledged this leader.
    let ready = api
        .inspect_all(|controllers, now| !controllers.tier().leads() || controllers.tier().may_act(now))
        .await?;
    if ready && api.node.leader().is_some() {
        return Ok("ready\n");
    }
    Err(ApiError::new(
        ErrorCode::NoQuorum,
        "no leader with a quorum is known",
        "check that a majority of the supervisors is running",
    ))
}

/// Metrics in the Prometheus text format.
#[utoipa::path(get, path = "/metrics", tag = "health", responses((status = 200, body = str)))]
pub(super) async fn metrics(State(api): State<Arc<Api>>) -> impl IntoResponse {
    let text = api.metrics.as_ref().map_or_else(String::new, |metrics| {
        metrics.run_upkeep();
        let clusters = api.clusters.load();
        crate::metric::without_removed_clusters(
            &metrics.render(),
            &clusters
                .values()
                .map(|listed| &listed.name)
                .chain(api.engines.redis.keys())
                .chain(api.engines.seaweedfs.keys())
                .map(String::as_str)
                .collect(),
        )
    });
    (
        [(CONTENT_TYPE, "text/plain; version=0.0.4")],
        text + &log_queue::metrics(),
    )
}
