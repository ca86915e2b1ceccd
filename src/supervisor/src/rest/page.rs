//! The web UI. Its files hold no secret and need no token; the page prompts for one.
//!
//! A page fails over to another supervisor when its own is lost. So each supervisor allows its peers' origins through
//! CORS, and lists its peers in its content security policy. The token determines access, as for any other client.

use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::header::{
    AUTHORIZATION, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HeaderName, HeaderValue,
};
use axum::http::{Method, Uri};
use axum::response::{IntoResponse, Response};
use quorate_api::rest::{ErrorCode, IDEMPOTENCY_KEY};
use tower_http::cors::CorsLayer;

use super::api::Api;
use super::error::ApiError;
use crate::config::PeerConfig;

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// Serves the page's HTML.
pub(super) async fn index(State(api): State<Arc<Api>>) -> Response {
    let peers: Vec<&str> = api.peers.iter().map(base).collect();
    let policy = format!(
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src data:; connect-src 'self' {}; \
         base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
        peers.join(" ")
    );
    (
        [(CONTENT_SECURITY_POLICY, policy)],
        file(HTML, include_str!("page/index.html")),
    )
        .into_response()
}

/// Serves one of the page's scripts or style sheets.
pub(super) async fn asset(Path(name): Path<String>, uri: Uri) -> Response {
    match name.as_str() {
        "style.css" => file(CSS, quorate_api::page::STYLE),
        "activity.js" => file(SCRIPT, include_str!("page/activity.js")),
        "backup.js" => file(SCRIPT, include_str!("page/backup.js")),
        "clusters.js" => file(SCRIPT, include_str!("page/clusters.js")),
        "dialog.js" => file(SCRIPT, include_str!("page/dialog.js")),
        "dom.js" => file(SCRIPT, quorate_api::page::DOM),
        "format.js" => file(SCRIPT, include_str!("page/format.js")),
        "graphs.js" => file(SCRIPT, include_str!("page/graphs.js")),
        "inference.js" => file(SCRIPT, include_str!("page/inference.js")),
        "main.js" => file(SCRIPT, include_str!("page/main.js")),
        "operations.js" => file(SCRIPT, include_str!("page/operations.js")),
        "overview.js" => file(SCRIPT, include_str!("page/overview.js")),
        "site.js" => file(SCRIPT, include_str!("page/site.js")),
        "supervisors.js" => file(SCRIPT, include_str!("page/supervisors.js")),
        "topology.js" => file(SCRIPT, include_str!("page/topology.js")),
        _ => {
            let message = format!("there is no `{}`", uri.path());
            ApiError::new(ErrorCode::NotFound, message, "the page itself is `/`").into_response()
        }
    }
}

/// Browsers must revalidate each file, so that all files are of the same version after an upgrade.
fn file(kind: &'static str, text: &'static str) -> Response {
    ([(CONTENT_TYPE, kind), (CACHE_CONTROL, "no-cache")], text).into_response()
}

/// A CORS layer that allows only the origins of `peers`.
pub(super) fn cors_for_peers(peers: &[PeerConfig]) -> CorsLayer {
    let origins = peers.iter().filter_map(|peer| HeaderValue::from_str(base(peer)).ok());
    CorsLayer::new()
        .allow_origin(origins.collect::<Vec<_>>())
        .allow_methods([Method::GET, Method::POST])
        .allow_headers([AUTHORIZATION, CONTENT_TYPE, HeaderName::from_static(IDEMPOTENCY_KEY)])
}

fn base(peer: &PeerConfig) -> &str {
    peer.api.trim_end_matches('/')
}
