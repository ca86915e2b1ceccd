//! The Raft listener. It verifies a request's intended recipient and passes the request to openraft, or to `formation`,
//! which bootstraps the group (`form`), assigns new ids (`join`) and adds voters (`admit`).

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{DefaultBodyLimit, Request, State};
use axum::http::HeaderMap;
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use axum_server::tls_rustls::RustlsConfig;
use axum_server::{Handle, Server as AxumServer};
use openraft::Snapshot;
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{AppendEntriesRequest, VoteRequest};
use rustls::pki_types::ServerName;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio_util::task::TaskTracker;

use super::acceptor::SupervisorAcceptor;
use super::messages::{AppendReply, VoteMessage};
use super::snapshot;
use super::tls::Tls;
use super::wire::{ErrorCode, HEADER_CLUSTER, HEADER_PROTOCOL, HEADER_TARGET, PROTOCOL, WireError, path};
use crate::config::{APPEND_BYTES_MAX, COMMAND_BYTES_MAX};
use crate::formation;
use crate::machine::Raft;
use crate::node::Inner;
use crate::types::TypeConfig;

/// Maximum body size, except for snapshots: a full append request, plus room for one oversized entry and the framing.
const BODY_BYTES_MAX: usize = APPEND_BYTES_MAX + 2 * COMMAND_BYTES_MAX;
/// From the end of the handshake to the end of the first request.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Calls in flight on one connection.
const STREAMS_MAX: u32 = 32;

/// The running listener.
#[derive(Debug)]
pub(crate) struct Server {
    handle: Handle<SocketAddr>,
    tls: RustlsConfig,
    pub(crate) addr: SocketAddr,
}

impl Server {
    pub(crate) fn reload(&self, tls: &Tls) {
        self.tls.reload_from_config(tls.server_h2());
    }

    pub(crate) fn shutdown(&self) {
        self.handle.shutdown();
    }
}

/// Starts to listen.
pub(crate) fn serve(
    listener: TcpListener,
    tls: &Tls,
    name: ServerName<'static>,
    inner: &Arc<Inner>,
    tracker: &TaskTracker,
) -> io::Result<Server> {
    listener.set_nonblocking(true)?;
    let addr = listener.local_addr()?;
    let config = RustlsConfig::from_config(tls.server_h2());
    let acceptor = SupervisorAcceptor::new(config.clone(), name, tls.clone());
    let handle = Handle::new();
    let mut server = axum_server::from_tcp(listener)?
        .acceptor(acceptor)
        .handle(handle.clone())
        .first_request_timeout(FIRST_REQUEST_TIMEOUT)
        .accept_error_handler(|peer: Option<&SocketAddr>, error: &io::Error| {
            tracing::debug!(?peer, %error, "connection refused");
        })
        .http2_only();
    server.http_builder().http2().max_concurrent_streams(STREAMS_MAX);
    let service = router(Arc::clone(inner)).into_make_service();
    tracker.spawn(async move {
        if let Err(error) = serve_all(server, service).await {
            tracing::error!(%error, "the Raft listener has ended");
        }
    });
    Ok(Server {
        handle,
        tls: config,
        addr,
    })
}

async fn serve_all(
    server: AxumServer<SocketAddr, SupervisorAcceptor>,
    service: axum::routing::IntoMakeService<Router>,
) -> io::Result<()> {
    server.serve(service).await
}

fn router(inner: Arc<Inner>) -> Router {
    let addressed = Router::new()
        .route(path::APPEND, post(append))
        .route(path::VOTE, post(vote))
        .route(path::PRE_VOTE, post(pre_vote))
        .route(path::TRANSFER, post(transfer))
        .route(
            path::SNAPSHOT,
            // The handler limits the body to the length in the snapshot header.
            post(install).layer(DefaultBodyLimit::disable()),
        )
        .route_layer(middleware::from_fn_with_state(Arc::clone(&inner), check_target));
    Router::new()
        .route(path::STATUS, post(status))
        .route(path::FORM, post(form))
        .route(path::JOIN, post(join))
        .route(path::ADMIT, post(admit))
        .merge(addressed)
        .layer(middleware::from_fn(check_protocol))
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .with_state(inner)
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers
        .get(name)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}

async fn check_protocol(request: Request, next: Next) -> Response {
    let peer_protocol = header(request.headers(), HEADER_PROTOCOL);
    if peer_protocol == PROTOCOL {
        return next.run(request).await;
    }
    WireError::new(
        ErrorCode::WrongProtocol,
        format!("protocol `{peer_protocol}` is not supported, expected {PROTOCOL}; upgrade the older supervisor"),
    )
    .into_response()
}

async fn check_target(State(inner): State<Arc<Inner>>, request: Request, next: Next) -> Response {
    let headers = request.headers();
    let (cluster, node) = (header(headers, HEADER_CLUSTER), header(headers, HEADER_TARGET));
    match inner.identity() {
        None => WireError::new(ErrorCode::NotReady, "this supervisor has no log yet"),
        Some(me) if me.cluster_id != cluster => WireError::new(
            ErrorCode::WrongCluster,
            format!(
                "the request is for cluster `{cluster}`, but this is `{}`",
                me.cluster_id
            ),
        ),
        Some(me) if me.node_id.to_string() != node => WireError::new(
            ErrorCode::WrongNode,
            format!("the request is for id {node}, but this is {}", me.node_id),
        ),
        Some(_) => return next.run(request).await,
    }
    .into_response()
}

type JsonResult<T> = Result<Json<T>, WireError>;

fn decode<T: DeserializeOwned>(body: &Bytes) -> Result<T, WireError> {
    serde_json::from_slice(body).map_err(|error| WireError::new(ErrorCode::BadRequest, format!("the body: {error}")))
}

fn respond<T: Serialize, E: std::fmt::Display>(result: Result<T, E>) -> JsonResult<T> {
    result.map(Json).map_err(WireError::stopped)
}

fn raft(inner: &Inner) -> Result<&Raft, WireError> {
    inner
        .raft()
        .ok_or_else(|| WireError::new(ErrorCode::NotReady, "this supervisor has no log yet"))
}

async fn append(State(inner): State<Arc<Inner>>, body: Bytes) -> JsonResult<impl Serialize> {
    let request: AppendEntriesRequest<TypeConfig> = decode(&body)?;
    inner.record_leader_contact(request.vote.leader_id.voted_for);
    let reply = raft(&inner)?.append_entries(request).await.map(AppendReply::from);
    if matches!(reply, Ok(AppendReply::Conflict)) {
        inner.rewind.record_conflict();
    }
    respond(reply)
}

fn vote_request(inner: &Inner, body: &Bytes) -> Result<VoteRequest<TypeConfig>, WireError> {
    let own = raft(inner)?.metrics().borrow_watched().vote;
    let request = decode::<VoteMessage>(body)?.request(own);
    if inner.rewind.forbids_vote(request.last_log_id) {
        let why = "the candidate lacks an entry that this supervisor acknowledged before its disk was rewound";
        return Err(WireError::new(ErrorCode::NotReady, why));
    }
    Ok(request)
}

async fn vote(State(inner): State<Arc<Inner>>, body: Bytes) -> JsonResult<impl Serialize> {
    respond(raft(&inner)?.vote(vote_request(&inner, &body)?).await)
}

async fn pre_vote(State(inner): State<Arc<Inner>>, body: Bytes) -> JsonResult<impl Serialize> {
    respond(raft(&inner)?.pre_vote(vote_request(&inner, &body)?).await)
}

async fn transfer(State(inner): State<Arc<Inner>>, body: Bytes) -> JsonResult<impl Serialize> {
    if let Some(first) = &*inner.compatibility.first_unsupported().borrow() {
        let why = format!("this supervisor is too old to lead ({first}); upgrade it");
        return Err(WireError::new(ErrorCode::NotReady, why));
    }
    if inner.rewind.forgotten.borrow().is_some() {
        let why = "this supervisor cannot lead: its disk is an old copy";
        return Err(WireError::new(ErrorCode::NotReady, why));
    }
    respond(raft(&inner)?.handle_transfer_leader(decode(&body)?).await)
}

async fn install(State(inner): State<Arc<Inner>>, body: Body) -> JsonResult<impl Serialize> {
    let (header, body) = snapshot::read_in(body).await?;
    let vote = header
        .vote
        .ok_or_else(|| WireError::new(ErrorCode::BadRequest, "the header has no vote"))?;
    let snapshot = Snapshot {
        meta: header.meta,
        snapshot: body,
    };
    respond(raft(&inner)?.install_full_snapshot(vote, snapshot).await)
}

async fn status(State(inner): State<Arc<Inner>>) -> JsonResult<impl Serialize> {
    Ok(Json(inner.status().await))
}

async fn form(State(inner): State<Arc<Inner>>, body: Bytes) -> JsonResult<()> {
    inner.form(decode(&body)?).await.map(Json)
}

async fn join(State(inner): State<Arc<Inner>>, body: Bytes) -> JsonResult<impl Serialize> {
    formation::admission::join(&inner, decode(&body)?).await.map(Json)
}

async fn admit(State(inner): State<Arc<Inner>>, body: Bytes) -> JsonResult<()> {
    formation::admission::admit(&inner, decode(&body)?).await.map(Json)
}
