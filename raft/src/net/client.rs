//! The RPC client. It keeps one connection per peer and purpose, and replaces a connection after an error or timeout.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use arc_swap::ArcSwap;
use quorate_dns::Freshness;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Body, Client, redirect};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio_util::task::TaskTracker;

use super::tls::Tls;
use super::wire::{HEADER_CLUSTER, HEADER_PROTOCOL, HEADER_TARGET, PROTOCOL, WireError};
use crate::config::{ConfigError, split_addr};
use crate::types::RaftId;

/// Timeout for connecting, and for a response whose caller has stopped waiting. The connection is replaced when it
/// expires.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum size of a response body.
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

/// What a connection is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Purpose {
    /// Heartbeats.
    Heartbeat,
    /// Appends, votes, transfers.
    Log,
    /// Snapshots.
    Snapshot,
    /// Status queries, bootstrapping and joining.
    Control,
}

/// A call failed or was refused.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CallError {
    /// The peer did not respond in time.
    #[error("no answer from {addr} within {timeout:?}")]
    Timeout { addr: String, timeout: Duration },
    /// No connection, or it broke.
    #[error("cannot reach {addr}: {cause}")]
    Unreachable { addr: String, cause: String },
    /// The peer refused.
    #[error("{addr} refused: {error}")]
    Refused { addr: String, error: Box<WireError> },
    /// The response could not be decoded.
    #[error("{addr} gave an answer that does not decode: {cause}")]
    InvalidResponse { addr: String, cause: String },
}

/// The intended recipient of a call, which the receiver verifies.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub(crate) cluster_id: String,
    pub(crate) node_id: RaftId,
}

/// All connections to peers.
#[derive(Debug)]
pub(crate) struct Peers {
    tls: ArcSwap<rustls::ClientConfig>,
    server_name: String,
    rpc_timeout: Duration,
    tracker: TaskTracker,
    open: Mutex<HashMap<(String, Purpose), Arc<Peer>>>,
}

/// One connection to a peer, replaced after an error or timeout.
#[derive(Debug)]
pub(crate) struct Peer {
    addr: String,
    base: String,
    client: ArcSwap<Client>,
    connector: Connector,
    /// Tracks request tasks, which may outlive their callers.
    tracker: TaskTracker,
}

#[derive(Debug, Clone)]
struct Connector {
    tls: Arc<rustls::ClientConfig>,
    host: Arc<str>,
    port: u16,
    rpc_timeout: Duration,
}

impl Peers {
    pub(crate) fn new(tls: &Tls, server_name: String, rpc_timeout: Duration, tracker: TaskTracker) -> Self {
        Self {
            tls: ArcSwap::new(Arc::clone(&tls.client)),
            server_name,
            rpc_timeout,
            tracker,
            open: Mutex::default(),
        }
    }

    /// Installs new certificates. Later calls open new connections.
    pub(crate) fn reload(&self, tls: &Tls) {
        self.tls.store(Arc::clone(&tls.client));
        self.lock().clear();
    }

    /// The connection to `addr` for `purpose`.
    pub(crate) fn get(&self, addr: &str, purpose: Purpose) -> Result<Arc<Peer>, CallError> {
        let unreachable = |cause: String| CallError::Unreachable {
            addr: addr.to_owned(),
            cause,
        };
        let key = (addr.to_owned(), purpose);
        let mut open = self.lock();
        if let Some(peer) = open.get(&key) {
            return Ok(Arc::clone(peer));
        }
        let (host, port) = split_addr(addr).map_err(|error: ConfigError| unreachable(error.to_string()))?;
        let connector = Connector {
            tls: self.tls.load_full(),
            host: host.into(),
            port,
            rpc_timeout: self.rpc_timeout,
        };
        let client = connector.client().map_err(|e| unreachable(e.to_string()))?;
        let peer = Arc::new(Peer {
            addr: addr.to_owned(),
            base: format!("https://{}:{port}", self.server_name),
            client: ArcSwap::from_pointee(client),
            connector,
            tracker: self.tracker.clone(),
        });
        open.insert(key, Arc::clone(&peer));
        Ok(peer)
    }

    /// Forgets connections to addresses that are no longer in use.
    pub(crate) fn retain(&self, wanted: impl Fn(&str) -> bool) {
        self.lock().retain(|(addr, _), _| wanted(addr));
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, HashMap<(String, Purpose), Arc<Peer>>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Connector {
    fn client(&self) -> reqwest::Result<Client> {
        Client::builder()
            .tls_backend_preconfigured((*self.tls).clone())
            .https_only(true)
            .http2_prior_knowledge()
            .no_proxy()
            .redirect(redirect::Policy::none())
            .dns_resolver(Arc::new(self.clone()))
            .connect_timeout(STALL_TIMEOUT)
            .tcp_nodelay(true)
            .tcp_user_timeout(self.rpc_timeout * 2)
            .pool_max_idle_per_host(1)
            .build()
    }
}

/// The URL contains the role's DNS name, for TLS. This resolves the peer's real host instead, on every connect, so a
/// peer that changed its address is found again.
impl Resolve for Connector {
    fn resolve(&self, _name: Name) -> Resolving {
        let (host, port) = (Arc::clone(&self.host), self.port);
        Box::pin(async move {
            let found = quorate_dns::resolve_host(&host, port, Freshness::LastGood).await?;
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}

impl Peer {
    /// Sends a request with a JSON body.
    ///
    /// A short request continues for up to [`STALL_TIMEOUT`] after its caller times out. A late heartbeat still prevents
    /// an election, and on a busy machine a handshake that was cancelled with each call would never complete
    /// (docs/decisions/raft.md).
    pub(crate) async fn call<Q: Serialize, A: DeserializeOwned>(
        self: &Arc<Self>,
        path: &str,
        target: Option<&Target>,
        request: &Q,
        timeout: Duration,
    ) -> Result<A, CallError> {
        let body = serde_json::to_vec(request).map_err(|error| self.invalid_response(error))?;
        if timeout >= STALL_TIMEOUT {
            return self.send(path, target, body.into(), timeout).await;
        }
        let (peer, path, target) = (Arc::clone(self), path.to_owned(), target.cloned());
        let sent = self
            .tracker
            .spawn(async move { peer.exchange(&path, target.as_ref(), body.into(), STALL_TIMEOUT).await });
        match tokio::time::timeout(timeout, sent).await {
            Ok(Ok(answer)) => answer.and_then(|(accepted, bytes)| self.parse(accepted, &bytes)),
            Ok(Err(_)) | Err(_) => Err(self.timed_out(timeout)),
        }
    }

    /// Sends a request with an arbitrary body. Dropping the future cancels the request.
    pub(crate) async fn send<A: DeserializeOwned>(
        &self,
        path: &str,
        target: Option<&Target>,
        body: Body,
        timeout: Duration,
    ) -> Result<A, CallError> {
        let (accepted, bytes) = self.exchange(path, target, body, timeout).await?;
        self.parse(accepted, &bytes)
    }

    async fn exchange(
        &self,
        path: &str,
        target: Option<&Target>,
        body: Body,
        timeout: Duration,
    ) -> Result<(bool, Vec<u8>), CallError> {
        let client = self.client.load_full();
        let mut request = client
            .post(format!("{}{path}", self.base))
            .header(HEADER_PROTOCOL, PROTOCOL)
            .header("content-type", "application/json")
            .body(body);
        if let Some(target) = target {
            request = request
                .header(HEADER_CLUSTER, &target.cluster_id)
                .header(HEADER_TARGET, target.node_id);
        }
        match tokio::time::timeout(timeout, receive(request)).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(error)) => {
                // A broken connection may stay in reqwest's pool, where the next call would reuse it.
                if !error.is_connect() {
                    self.replace(&client);
                }
                Err(CallError::Unreachable {
                    addr: self.addr.clone(),
                    cause: innermost(&error),
                })
            }
            Err(_) => {
                self.replace(&client);
                Err(self.timed_out(timeout))
            }
        }
    }

    fn parse<A: DeserializeOwned>(&self, accepted: bool, bytes: &[u8]) -> Result<A, CallError> {
        if accepted {
            return serde_json::from_slice(bytes).map_err(|error| self.invalid_response(error));
        }
        match serde_json::from_slice(bytes) {
            Ok(error) => Err(CallError::Refused {
                addr: self.addr.clone(),
                error: Box::new(error),
            }),
            Err(error) => Err(self.invalid_response(error)),
        }
    }

    /// Replaces the client if it is still `failed`. Many calls can fail on one connection, and only the first replaces
    /// it.
    fn replace(&self, failed: &Arc<Client>) {
        if Arc::ptr_eq(&self.client.load(), failed)
            && let Ok(client) = self.connector.client()
        {
            self.client.compare_and_swap(failed, Arc::new(client));
        }
    }

    fn timed_out(&self, timeout: Duration) -> CallError {
        let addr = self.addr.clone();
        CallError::Timeout { addr, timeout }
    }

    fn invalid_response(&self, error: impl std::fmt::Display) -> CallError {
        CallError::InvalidResponse {
            addr: self.addr.clone(),
            cause: error.to_string(),
        }
    }
}

/// Whether the status is a success, and the body.
async fn receive(request: reqwest::RequestBuilder) -> Result<(bool, Vec<u8>), reqwest::Error> {
    let mut response = request.send().await?;
    let accepted = response.status().is_success();
    let mut bytes = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        bytes.extend_from_slice(&chunk);
        if bytes.len() > RESPONSE_BYTES_MAX {
            break;
        }
    }
    Ok((accepted, bytes))
}

/// The root cause of the error. reqwest's own message only repeats the URL.
fn innermost(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}
