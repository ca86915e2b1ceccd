//! The connections to one Triton server. Each is used only on the thread that runs its task.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use http::header::HOST;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::rt::Executor;
use hyper_util::rt::TokioIo;
use quorate_router_core::config::InferenceServer;
use quorate_router_core::socket;
use tokio::net::TcpStream;
use tokio::runtime::{self, Handle};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::body::Payload;
use crate::call::Protocol;

/// Allows for one lost packet.
const DIAL_TIMEOUT: Duration = Duration::from_millis(1500);
const IDLE_MAX: usize = 128;
/// Bounds a response to the router's own requests.
const DOCUMENT_BYTES_MAX: usize = 16 << 20;
/// The read buffer of an HTTP/1.1 connection, and the largest HTTP/2 frame or header list.
pub(crate) const BUFFER_BYTES: u32 = 128 << 10;
/// The HTTP/2 window of one call.
pub(crate) const STREAM_WINDOW: u32 = 1 << 20;
/// Concurrent calls on one HTTP/2 connection of a client.
pub(crate) const STREAMS_MAX: u32 = 1024;

type ByThread<T> = Vec<(runtime::Id, T)>;

/// Runs tasks until `end`, which closes their connections.
#[derive(Debug, Clone)]
pub(crate) struct Tasks {
    pub(crate) tracker: TaskTracker,
    pub(crate) end: CancellationToken,
}

/// The connections to a pod until it is next ejected for not responding.
#[derive(Debug)]
pub(crate) struct Upstream {
    address: SocketAddr,
    ports: InferenceServer,
    tasks: Tasks,
    /// `None` while the server is stopping, because it waits until its HTTP connections are closed.
    idle: Mutex<Option<ByThread<http1::SendRequest<Payload>>>>,
    channels: tokio::sync::Mutex<ByThread<http2::SendRequest<Payload>>>,
}

#[derive(Debug)]
pub(crate) enum Connection {
    Http(http1::SendRequest<Payload>),
    Grpc(http2::SendRequest<Payload>),
}

/// Why a request got no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The server has not run it.
    NotSent,
    /// The server may have run it.
    NoAnswer,
    /// The server has it, but the model hangs there.
    Hung,
}

impl<F: Future<Output: Send> + Send + 'static> Executor<F> for Tasks {
    fn execute(&self, task: F) {
        self.tracker.spawn(self.end.clone().run_until_cancelled_owned(task));
    }
}

impl Tasks {
    pub(crate) fn child(&self) -> Self {
        Self {
            tracker: self.tracker.clone(),
            end: self.end.child_token(),
        }
    }

    pub(crate) async fn http_handshake(&self, stream: TcpStream) -> io::Result<http1::SendRequest<Payload>> {
        let mut builder = http1::Builder::new();
        builder.max_buf_size(BUFFER_BYTES as usize);
        let (sender, driver) = builder
            .handshake(TokioIo::new(stream))
            .await
            .map_err(io::Error::other)?;
        self.execute(driver);
        Ok(sender)
    }
}

impl Upstream {
    pub(crate) fn new(address: SocketAddr, ports: InferenceServer, tasks: &Tasks) -> Self {
        Self {
            address,
            ports,
            tasks: tasks.child(),
            idle: Mutex::default(),
            channels: tokio::sync::Mutex::default(),
        }
    }

    /// Closes all connections, which fails their calls, and returns a successor.
    pub(crate) fn eject(&self, tasks: &Tasks) -> Self {
        self.tasks.end.cancel();
        Self::new(self.address, self.ports.clone(), tasks)
    }

    pub(crate) fn is_ejected(&self) -> bool {
        self.tasks.end.is_cancelled()
    }

    pub(crate) fn keep_idle(&self, keeps: bool) {
        let mut idle = self.idle();
        *idle = keeps.then(|| idle.take().unwrap_or_default());
    }

    pub(crate) async fn connect(&self, protocol: Protocol) -> io::Result<Connection> {
        let thread = Handle::current().id();
        while protocol == Protocol::Http
            && let Some(mut sender) = self.take_idle(thread)
        {
            // A connection that got its response early may still be sending the request.
            if sender.is_ready() || matches!(timeout(DIAL_TIMEOUT, sender.ready()).await, Ok(Ok(()))) {
                return Ok(Connection::Http(sender));
            }
        }
        let open = async {
            match protocol {
                Protocol::Http => Box::pin(self.open_http()).await.map(Connection::Http),
                Protocol::Grpc => self.channel(thread).await.map(Connection::Grpc),
                Protocol::Metrics => Box::pin(self.open(self.ports.metrics)).await.map(Connection::Http),
            }
        };
        self.tasks
            .end
            .run_until_cancelled(open)
            .await
            .ok_or(io::ErrorKind::TimedOut)?
    }

    /// Keeps a connection to the HTTP port whose response was read to the end.
    pub(crate) fn give_back(&self, connection: Connection) {
        if let Connection::Http(sender) = connection
            && let Some(idle) = self.idle().as_mut().filter(|idle| idle.len() < IDLE_MAX)
        {
            idle.push((Handle::current().id(), sender));
        }
    }

    /// A stopping Triton accepts a connection and then resets it. Without a first request of our own, that would look like a crash.
    pub(crate) async fn open_http(&self) -> io::Result<http1::SendRequest<Payload>> {
        let mut sender = self.open(self.ports.http).await?;
        check_live(&mut sender).await?;
        sender.ready().await.map_err(io::Error::other)?;
        Ok(sender)
    }

    async fn open(&self, port: u16) -> io::Result<http1::SendRequest<Payload>> {
        self.tasks
            .http_handshake(dial((self.address.ip(), port).into()).await?)
            .await
    }

    async fn channel(&self, thread: runtime::Id) -> io::Result<http2::SendRequest<Payload>> {
        let mut channels = self.channels.lock().await;
        channels.retain(|(_, sender)| !sender.is_closed());
        if let Some((_, sender)) = channels.iter().find(|(owner, _)| *owner == thread) {
            return Ok(sender.clone());
        }
        let sender = Box::pin(self.open_channel()).await?;
        channels.push((thread, sender.clone()));
        Ok(sender)
    }

    /// It sends no pings, because Triton closes connections that send many.
    async fn open_channel(&self) -> io::Result<http2::SendRequest<Payload>> {
        let stream = dial((self.address.ip(), self.ports.grpc).into()).await?;
        let mut builder = http2::Builder::new(self.tasks.clone());
        builder
            .initial_stream_window_size(STREAM_WINDOW)
            // Clients that do not read must not use up the window that all share.
            .initial_connection_window_size(STREAM_WINDOW * STREAMS_MAX)
            .max_concurrent_reset_streams(STREAMS_MAX as usize)
            .max_frame_size(BUFFER_BYTES)
            .max_header_list_size(BUFFER_BYTES);
        let (sender, driver) = builder
            .handshake(TokioIo::new(stream))
            .await
            .map_err(io::Error::other)?;
        self.tasks.execute(driver);
        Ok(sender)
    }

    fn take_idle(&self, thread: runtime::Id) -> Option<http1::SendRequest<Payload>> {
        let mut idle = self.idle();
        let idle = idle.as_mut()?;
        let newest = idle.iter().rposition(|(owner, _)| *owner == thread)?;
        Some(idle.remove(newest).1)
    }

    fn idle(&self) -> MutexGuard<'_, Option<ByThread<http1::SendRequest<Payload>>>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Connection {
    pub(crate) async fn send(&mut self, request: Request<Payload>) -> Result<Response<Incoming>, Failure> {
        let result = match self {
            Self::Http(sender) => sender.try_send_request(request).await,
            Self::Grpc(sender) => sender.try_send_request(request).await,
        };
        result.map_err(|error| {
            let is_refused = causes::<h2::Error>(error.error())
                .any(|it| it.is_remote() && (it.is_go_away() || it.reason() == Some(h2::Reason::REFUSED_STREAM)));
            if is_refused || error.message().is_some() {
                Failure::NotSent
            } else {
                Failure::NoAnswer
            }
        })
    }
}

pub(crate) async fn dial(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = timeout(DIAL_TIMEOUT, TcpStream::connect(address)).await??;
    socket::tune_proxy(&stream)?;
    Ok(stream)
}

/// Before release 24.04, a stopping Triton still accepts connections, but is no longer live.
pub(crate) async fn check_live(sender: &mut http1::SendRequest<Payload>) -> io::Result<()> {
    let response = fetch(sender, "/v2/health/live", None).await?;
    response
        .map(drop)
        .ok_or_else(|| io::ErrorKind::ConnectionRefused.into())
}

/// A request of the router's own: a POST if it has a body. Returns the response's body if its status is a success.
pub(crate) async fn fetch(
    sender: &mut http1::SendRequest<Payload>,
    path: &str,
    body: Option<Vec<u8>>,
) -> io::Result<Option<Bytes>> {
    let request = if body.is_some() {
        Request::post(path).header("content-type", "application/json")
    } else {
        Request::get(path)
    };
    let request = request
        .header(HOST, "triton")
        .body(Payload::of(body.unwrap_or_default()));
    sender.ready().await.map_err(io::Error::other)?;
    let response = sender
        .send_request(request.map_err(io::Error::other)?)
        .await
        .map_err(io::Error::other)?;
    let is_success = response.status().is_success();
    let body = Limited::new(response.into_body(), DOCUMENT_BYTES_MAX)
        .collect()
        .await
        .map_err(io::Error::other)?;
    Ok(is_success.then(|| body.to_bytes()))
}

/// Whether the server's machine did not respond, as opposed to refusing or closing the connection.
pub(crate) fn is_unreachable(error: &io::Error) -> bool {
    use io::ErrorKind::{HostUnreachable, NetworkUnreachable, TimedOut};
    causes::<io::Error>(error).any(|it| matches!(it.kind(), TimedOut | HostUnreachable | NetworkUnreachable))
}

fn causes<'a, E: Error + 'static>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a E> {
    std::iter::successors(Some(error), |&error| error.source()).filter_map(|error| error.downcast_ref())
}
