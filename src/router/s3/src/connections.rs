//! A pool of HTTP connections to one gateway or filer.
//!
//! A connection is used only on the thread that dialled it. Its task runs there, so a request from another thread would
//! have to wake that one.
//!
//! A server is *lost* from a failed connection attempt or an overdue poll until its next response. Requests go to a lost
//! server only if there is no other; its poll finds out when it is back.

use std::io;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::header::HOST;
use http::{HeaderValue, Method, Request, Response, Uri};
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use quorate_api::clock::Clock;
use quorate_api::tls::{Role, server_name};
use quorate_dns::Freshness;
use quorate_model::Moment;
use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::runtime::{self, Handle};
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::payload::{Payload, empty};

/// A gateway closes idle connections after two minutes. The router closes them first, so that it never sends on a
/// closed one.
const IDLE_MAX: Duration = Duration::from_secs(30);
/// An object may have two kilobytes of user metadata, split into any number of short headers.
pub(super) const HEADERS_MAX: usize = 1024;
/// Maximum number of idle connections.
const IDLE_CONNECTIONS_MAX: usize = 256;
/// Timeout for a new connection. It allows for one lost packet, which costs a second.
const DIAL_MAX: Duration = Duration::from_millis(1500);
/// A poll is overdue after this time. It allows for one lost packet on an open connection.
const POLL_OVERDUE: Duration = Duration::from_millis(500);

/// Why a request got no response.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failure {
    /// The gateway has received nothing of the request.
    #[error("the gateway cannot be reached")]
    NotSent(#[source] io::Error),
    /// The gateway may have executed the request.
    #[error("the gateway did not answer")]
    NoResponse(#[source] hyper::Error),
    /// A read was abandoned to make room for another attempt.
    #[error("the gateway was not waited for")]
    Abandoned,
}

impl Failure {
    pub(super) fn not_sent(why: &'static str) -> Self {
        Self::NotSent(io::Error::other(why))
    }
}

/// Pooled connections to one gateway or filer.
#[derive(Debug)]
pub(super) struct Connections {
    address: String,
    /// None: plain HTTP.
    tls: Option<Arc<ClientConfig>>,
    /// The idle connections, oldest first, each with the time of its return to the pool.
    idle: Mutex<Vec<(Moment, Connection)>>,
    /// The server is about to stop, or has not returned yet.
    is_draining: AtomicBool,
    is_lost: watch::Sender<bool>,
    /// The server answered its latest poll with an error, as a filer does that cannot reach its store.
    fails_polls: AtomicBool,
    tasks: TaskTracker,
    stop: CancellationToken,
}

/// One connection, and the runtime that drives it.
#[derive(Debug)]
struct Connection {
    sender: SendRequest<Payload>,
    thread: runtime::Id,
}

impl Connections {
    pub(super) fn to(
        address: &str,
        tls: Option<Arc<ClientConfig>>,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> Arc<Self> {
        quorate_dns::prefetch([address]);
        Arc::new(Self {
            address: address.to_owned(),
            tls,
            idle: Mutex::default(),
            is_draining: AtomicBool::new(false),
            is_lost: watch::Sender::new(false),
            fails_polls: AtomicBool::new(false),
            tasks: tasks.clone(),
            stop: stop.clone(),
        })
    }

    pub(super) fn address(&self) -> &str {
        &self.address
    }

    pub(super) fn is_draining(&self) -> bool {
        self.is_draining.load(Ordering::Relaxed)
    }

    /// No idle connection to a draining server is kept: its agent waits until all are closed.
    pub(super) fn set_draining(&self, is_draining: bool) {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        self.is_draining.store(is_draining, Ordering::Relaxed);
        idle.clear();
    }

    pub(super) fn is_lost(&self) -> bool {
        *self.is_lost.borrow()
    }

    pub(super) fn set_lost(&self, is_lost: bool) {
        if self.is_lost() != is_lost {
            self.is_lost.send_replace(is_lost);
        }
    }

    /// Whether it is lost, or has answered its latest poll with an error.
    pub(super) fn is_unhealthy(&self) -> bool {
        self.is_lost() || self.fails_polls.load(Ordering::Relaxed)
    }

    pub(super) fn set_fails_polls(&self, fails: bool) {
        self.fails_polls.store(fails, Ordering::Relaxed);
    }

    pub(super) async fn until_lost(&self) {
        let _sender_is_alive = self.is_lost.subscribe().wait_for(|is_lost| *is_lost).await.is_ok();
    }

    /// Requests a path that a running server answers at once. The caller sets the timeout.
    pub(super) async fn poll(self: &Arc<Self>, path: &'static str) -> Result<Response<PooledBody>, Failure> {
        let mut response = pin!(self.send_empty(Method::GET, Uri::from_static(path)));
        if let Ok(response) = timeout(POLL_OVERDUE, &mut response).await {
            return response.inspect_err(|_| self.set_lost(true));
        }
        self.set_lost(true);
        response.await
    }

    /// Sends a request of the router's own, without a body.
    pub(super) async fn send_empty(
        self: &Arc<Self>,
        method: Method,
        path: Uri,
    ) -> Result<Response<PooledBody>, Failure> {
        let mut request = Request::new(empty());
        (*request.method_mut(), *request.uri_mut()) = (method, path);
        if let Ok(host) = HeaderValue::from_str(&self.address) {
            request.headers_mut().insert(HOST, host);
        }
        self.send(request).await
    }

    /// Sends a request. If a pooled connection turns out to be closed before it is sent, another one is used.
    pub(super) async fn send(self: &Arc<Self>, mut request: Request<Payload>) -> Result<Response<PooledBody>, Failure> {
        loop {
            let (mut connection, is_reused) = match self.take() {
                Some(mut connection) => {
                    if connection.sender.ready().await.is_err() {
                        continue;
                    }
                    (connection, true)
                }
                None => {
                    let dialled = self.dial().await.inspect_err(|_| self.set_lost(true));
                    (dialled.map_err(Failure::NotSent)?, false)
                }
            };
            match connection.sender.try_send_request(request).await {
                Ok(response) => {
                    self.set_lost(false);
                    return Ok(response.map(|body| PooledBody::new(body, self.clone(), connection)));
                }
                Err(mut failed) => match failed.take_message() {
                    Some(unsent) if is_reused => request = unsent,
                    Some(_) => return Err(Failure::NotSent(io::Error::other(failed.into_error()))),
                    None => return Err(Failure::NoResponse(failed.into_error())),
                },
            }
        }
    }

    async fn dial(&self) -> io::Result<Connection> {
        let stream = timeout(DIAL_MAX, quorate_dns::connect(&self.address, Freshness::CURRENT)).await??;
        stream.set_nodelay(true)?;
        let Some(tls) = &self.tls else {
            return self.http_handshake(stream).await;
        };
        let encrypted = TlsConnector::from(tls.clone()).connect(server_name(Role::Seaweedfs, None)?, stream);
        let encrypted = timeout(DIAL_MAX, Box::pin(encrypted)).await??;
        self.http_handshake(Box::new(encrypted)).await
    }

    async fn http_handshake(
        &self,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    ) -> io::Result<Connection> {
        let (sender, driver) = Builder::new()
            .max_headers(HEADERS_MAX)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(io::Error::other)?;
        let driving = self.stop.clone().run_until_cancelled_owned(async move {
            // The error also reaches the request that waits on this connection.
            let _ = driver.await;
        });
        self.tasks.spawn(driving);
        Ok(Connection {
            sender,
            thread: Handle::current().id(),
        })
    }

    fn take(&self) -> Option<Connection> {
        let (now, thread) = (Clock.now(), Handle::current().id());
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        let expired = idle.partition_point(|(since, _)| now.since(*since) > IDLE_MAX);
        idle.drain(..expired);
        loop {
            let newest = idle.iter().rposition(|(_, connection)| connection.thread == thread)?;
            let (_, connection) = idle.remove(newest);
            if !connection.sender.is_closed() {
                return Some(connection);
            }
        }
    }

    /// Returns a connection to the pool after its response was read to the end.
    fn return_to_pool(&self, connection: Connection) {
        let mut idle = self.idle.lock().unwrap_or_else(PoisonError::into_inner);
        if self.is_draining() {
            return;
        }
        if idle.len() == IDLE_CONNECTIONS_MAX {
            idle.remove(0);
        }
        idle.push((Clock.now(), connection));
    }
}

/// A response body that returns its connection to the pool once it is read to the end.
#[derive(Debug)]
pub(super) struct PooledBody {
    body: Incoming,
    connection: Option<(Arc<Connections>, Connection)>,
}

impl PooledBody {
    fn new(body: Incoming, pool: Arc<Connections>, connection: Connection) -> Self {
        let mut pooled = Self {
            body,
            connection: Some((pool, connection)),
        };
        pooled.return_to_pool_at_end();
        pooled
    }

    fn return_to_pool_at_end(&mut self) {
        if self.body.is_end_stream()
            && let Some((pool, connection)) = self.connection.take()
        {
            pool.return_to_pool(connection);
        }
    }
}

impl Body for PooledBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        if matches!(polled, Poll::Ready(None | Some(Ok(_)))) {
            self.return_to_pool_at_end();
        }
        polled.map(|frame| frame.map(|frame| frame.map_err(io::Error::other)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
