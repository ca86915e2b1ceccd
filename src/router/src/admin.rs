//! The admin listener: `/healthz`, `/readyz` and `/metrics`.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Json};
use axum::routing::get;
use quorate_api::clock::Clock;
use quorate_api::dials::DialFailures;
use quorate_api::open_port::OpenPort;
use quorate_api::tls::Tls;
use quorate_router_core::Error;
use quorate_router_core::metrics::Metrics;
use quorate_router_core::route::{Route, why_refused, why_unreachable};
use quorate_router_mysql::auth::accounts::Accounts;
use serde::Serialize;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// The state that the handlers read.
#[derive(Debug, Clone)]
pub(crate) struct Admin {
    pub(crate) serves_mariadb: bool,
    pub(crate) routes: watch::Receiver<Route>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) inference: Option<Arc<quorate_router_inference::InferenceRouter>>,
    pub(crate) dial_failures: Arc<DialFailures>,
    /// Refusals by agents' proxies that have newer state than this router's route table.
    pub(crate) refusals: Arc<DialFailures>,
    /// Agents' proxies that respond but are not open for clients.
    pub(crate) closed: Arc<DialFailures>,
    pub(crate) accounts: Option<Accounts>,
    pub(crate) tls: Arc<Tls>,
    pub(crate) clock: Clock,
}

#[derive(Debug, Serialize)]
struct Readiness {
    ready: bool,
    epoch: u64,
    primary: Option<String>,
    why: Option<String>,
}

impl Admin {
    /// Why agents' proxies refuse this router while they serve others, if they do.
    fn why_rejected(&self) -> Option<String> {
        if self.tls.is_revoked() {
            return Some("this router's certificate was revoked".to_owned());
        }
        why_refused(&self.refusals)
    }

    /// Why writes wait, if so.
    fn why_holding(&self, route: &Route) -> Option<String> {
        let Some(primary) = route.writable() else {
            return Some(route.why_closed(self.clock.now()));
        };
        let why = why_unreachable([&self.dial_failures, &self.closed], &primary.node)?;
        Some(format!("cannot connect to {} at {why}", primary.node))
    }

    /// Why logins fail, if so.
    fn why_no_logins(&self) -> Option<String> {
        Some(self.accounts.as_ref()?.why_unavailable()?.to_string())
    }

    /// Answers until `stop`.
    pub(crate) async fn run(self, socket: TcpListener, stop: CancellationToken) {
        let app = Router::new()
            .route("/healthz", get(|| async { "alive\n" }))
            .route("/readyz", get(ready))
            .route("/metrics", get(metrics))
            .with_state(self);
        let served = axum::serve(OpenPort::new(socket), app).with_graceful_shutdown(stop.cancelled_owned());
        if let Err(error) = served.await {
            tracing::error!(%error, "admin listener ended");
        }
    }
}

/// The router is ready once it has a route, so that it either serves or holds clients. Whether it reaches a primary is
/// only reported in the body, because a failover must not take all applications out of service at once.
async fn ready(State(admin): State<Admin>) -> impl IntoResponse {
    let route = admin.routes.borrow().clone();
    let rejected = admin.why_rejected();
    // Redis and S3 are found from the configuration, without a supervisor.
    let ready = (route.is_known() || !admin.serves_mariadb) && rejected.is_none();
    let status = if ready {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    let body = Readiness {
        ready,
        epoch: route.epoch().0,
        primary: route.writable().map(|primary| primary.node.to_string()),
        why: rejected
            .or_else(|| admin.why_holding(&route).filter(|_| admin.serves_mariadb))
            .or_else(|| admin.why_no_logins()),
    };
    (status, Json(body))
}

async fn metrics(State(admin): State<Admin>) -> impl IntoResponse {
    (
        [(header::CONTENT_TYPE, "text/plain; version=0.0.4")],
        admin.metrics.render()
            + &admin.inference.map(|route| route.render_metrics()).unwrap_or_default()
            + &quorate_api::log_queue::metrics(),
    )
}

/// A router's metrics.
pub(crate) fn new_metrics() -> Result<Metrics, Error> {
    Metrics::new().map_err(|error| Error::Config {
        field: "listen.admin".to_owned(),
        problem: format!("metrics cannot be set up: {error}"),
    })
}
