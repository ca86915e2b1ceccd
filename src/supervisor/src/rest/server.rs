//! The API's listener, middleware and limits.

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{DefaultBodyLimit, Request as HttpRequest, State};
use axum::http::{HeaderValue, Uri};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum_server::tls_rustls::RustlsConfig;
use axum_server::{Handle, from_tcp};
use quorate_api::rest::{ErrorCode, FROM_FOLLOWER, LEADERLESS};
use quorate_api::tls::Tls;
use tokio::time::{Instant, timeout};

use super::acceptor::LimitedAcceptor;
use super::api::Api;
use super::error::ApiError;
use super::extract::BODY_BYTES_MAX;
use super::{document, idempotency, monitor, page, sampler};
use crate::error::Error;
use crate::group::SILENT_AFTER;
use crate::metric;

/// Timeout from the end of the TLS handshake to the first complete request.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a response. A stream responds at once and may then continue.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
/// Redis operations poll every node and check capacity before they commit.
const REDIS_TIMEOUT: Duration = Duration::from_secs(25);
/// How long open requests may take when the supervisor stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// All routes of the API, with their middleware.
fn router(api: Arc<Api>) -> Router {
    let cors = page::cors_for_peers(&api.peers);
    let (documented, _) = document::routes().split_for_parts();
    documented
        .route("/openapi.json", get(document::serve_document))
        .route("/", get(page::index))
        .route("/page/{name}", get(page::asset))
        .fallback(async |uri: Uri| {
            ApiError::new(
                ErrorCode::NotFound,
                format!("there is no `{}`", uri.path()),
                "see /openapi.json",
            )
        })
        .method_not_allowed_fallback(async |uri: Uri| {
            let message = format!("`{}` has no such method", uri.path());
            ApiError::new(ErrorCode::MethodNotAllowed, message, "see /openapi.json")
        })
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(middleware::from_fn(idempotency::hash_body))
        .layer(middleware::from_fn(within_limits))
        .layer(middleware::map_response_with_state(api.clone(), mark_stale))
        .layer(cors)
        .with_state(api)
}

/// Marks replies that another supervisor could give from newer state.
async fn mark_stale(State(api): State<Arc<Api>>, uri: Uri, mut response: Response) -> Response {
    let leadership = *api.node.leadership().borrow();
    let leads = leadership.role == quorate_raft::Role::Leader;
    // A restarted leader resumes its old term, which no quorum has acknowledged yet.
    let lacks_quorum = leads && api.node.quorum_acked_age().is_none_or(|age| age > SILENT_AFTER);
    let (headers, yes) = (response.headers_mut(), HeaderValue::from_static("true"));
    if leadership.leader.is_none() || lacks_quorum {
        headers.insert(LEADERLESS, yes);
    } else if !leads && matches!(uri.path(), "/v1/epochs" | "/v1/events") {
        headers.insert(FROM_FOLLOWER, yes);
    }
    response
}

async fn within_limits(request: HttpRequest, next: Next) -> Response {
    let begin = Instant::now();
    let is_redis = request.uri().path().starts_with("/v1/redis/");
    let limit = if is_redis { REDIS_TIMEOUT } else { REQUEST_TIMEOUT };
    let response = timeout(limit, next.run(request)).await;
    metric::request(begin.elapsed().as_secs_f64());
    response.unwrap_or_else(|_| ApiError::timeout().into_response())
}

/// Closes the open connections when it is dropped. They would outlive the listener, and answer for a stopped supervisor.
struct CloseOnDrop(Handle<SocketAddr>);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.graceful_shutdown(Some(SHUTDOWN_TIMEOUT));
    }
}

/// Serves until the API's stop token is cancelled.
pub(crate) async fn serve(listener: TcpListener, tls: &Tls, api: Api) -> Result<(), Error> {
    let stop = api.stop.clone();
    let handle = Handle::new();
    let config = RustlsConfig::from_config(tls.server_https());
    let server = from_tcp(listener)
        .map_err(Error::Serve)?
        .acceptor(LimitedAcceptor::new(config))
        .first_request_timeout(FIRST_REQUEST_TIMEOUT)
        .handle(handle.clone());
    let api = Arc::new(api);
    let serving = server.serve(router(api.clone()).into_make_service());
    let connections = CloseOnDrop(handle);
    let stopping = async {
        stop.cancelled().await;
        drop(connections);
        std::future::pending::<()>().await;
    };
    tokio::select! {
        served = serving => served.map_err(Error::Serve),
        () = sampler::run(&api) => Ok(()),
        () = monitor::run(&api) => Ok(()),
        () = stopping => Ok(()),
    }
}
