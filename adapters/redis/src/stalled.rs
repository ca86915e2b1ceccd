//! Keeps TLS connections to slow servers, so that a retry needs no further handshake.
//!
//! A caller that times out or is cancelled leaves its handshake, login or connection here, and the next caller
//! continues it. Otherwise an overloaded server spends all its time on handshakes for clients that have left, and never
//! recovers.
//!
//! Every attempt still opens a TCP connection, which distinguishes a slow server from a dead one and from a lost host.
//! The client library discards late replies, so a caller receives only the replies to its own requests.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fmt, io};

use futures_util::future::BoxFuture;
use redis::aio::{ConnectionLike, MultiplexedConnection};
use redis::{Cmd, Pipeline, RedisError, RedisFuture, RedisResult, Value, cmd};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_rustls::Connect;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;

use crate::Account;
use crate::timeouts::{CONNECT_MAX, timed_out};

/// A connection without progress is replaced after this time: the network may have dropped it silently.
const STALL_MAX: Duration = Duration::from_secs(5);
/// The most stalled connections that are kept, across all nodes.
const ENTRIES_MAX: usize = 4096;

/// A connection that signals when it is closed.
#[derive(Debug, Clone)]
pub(crate) struct WatchedConnection {
    pub(crate) connection: MultiplexedConnection,
    /// The duration of the last poll on this connection.
    pub(crate) last_poll_duration: Duration,
    /// None without TLS.
    pub(crate) pool_key: Option<Arc<PoolKey>>,
    pub(crate) closed: CancellationToken,
}

type PendingLogin = BoxFuture<'static, RedisResult<WatchedConnection>>;

/// Stalled connections that no caller waits for.
#[derive(Clone, Default)]
pub(crate) struct StalledConnections(Arc<Mutex<Vec<Entry>>>);

/// The properties that must be equal for one connection to replace another.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Target {
    address: String,
    resolved: Option<SocketAddr>,
    account: Account,
}

struct Entry {
    target: Target,
    stage: Stage,
    since: Instant,
}

enum Stage {
    Handshake(Box<Connect<TcpStream>>),
    Login(PendingLogin),
    Open(WatchedConnection),
}

/// The pool and key under which a connection is kept if it stalls.
#[derive(Debug, Clone)]
pub(crate) struct PoolKey {
    pool: StalledConnections,
    target: Target,
}

/// One caller's wait for a connection. Dropping it keeps the unfinished stage.
struct Attempt<'a> {
    pool_key: &'a PoolKey,
    stage: Option<Stage>,
    since: Instant,
}

/// A connection that is kept if it is dropped after a request timed out or was cancelled.
#[derive(Debug, Clone)]
pub(crate) struct TrackedConnection(Arc<Requests>);

#[derive(Debug)]
struct Requests {
    watched: WatchedConnection,
    unanswered: AtomicUsize,
    is_reusable: AtomicBool,
}

impl fmt::Debug for StalledConnections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StalledConnections").finish_non_exhaustive()
    }
}

impl StalledConnections {
    /// Closes the connections to an address that accepts no new one.
    pub(crate) fn forget(&self, address: &str) {
        self.entries().retain(|entry| entry.target.address != address);
    }

    fn entries(&self) -> MutexGuard<'_, Vec<Entry>> {
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        entries.retain(|entry| entry.since.elapsed() < STALL_MAX);
        entries
    }
}

impl PoolKey {
    pub(crate) fn new(pool: &StalledConnections, address: &str, stream: &TcpStream, account: &Account) -> Self {
        Self {
            pool: pool.clone(),
            target: Target {
                address: address.to_owned(),
                resolved: stream.peer_addr().ok(),
                account: account.clone(),
            },
        }
    }

    /// Continues a stalled connection to the same server. If there is none or it has failed, begins a new `handshake`.
    pub(crate) async fn open(
        &self,
        handshake: impl FnOnce() -> io::Result<Connect<TcpStream>>,
        login: impl Fn(TlsStream<TcpStream>) -> PendingLogin,
        reply_timeout: Duration,
    ) -> RedisResult<WatchedConnection> {
        if let Some(mut attempt) = self.take() {
            let resumed = attempt.finish(&login, reply_timeout).await;
            if resumed.is_ok() || is_timeout(&resumed) {
                return resumed;
            }
        }
        let mut attempt = Attempt {
            pool_key: self,
            stage: Some(Stage::Handshake(Box::new(handshake()?))),
            since: Instant::now(),
        };
        attempt.finish(&login, reply_timeout).await
    }

    fn keep(&self, stage: Stage, since: Instant) {
        let Ok(runtime) = Handle::try_current() else { return };
        // Closes it on time even if no caller returns.
        let pool = self.pool.clone();
        runtime.spawn(async move {
            sleep_until(since + STALL_MAX).await;
            drop(pool.entries());
        });
        let (mut entries, target) = (self.pool.entries(), self.target.clone());
        if entries.len() < ENTRIES_MAX && since.elapsed() < STALL_MAX {
            entries.push(Entry { target, stage, since });
        }
    }

    fn take(&self) -> Option<Attempt<'_>> {
        let mut entries = self.pool.entries();
        let nth = entries.iter().position(|entry| entry.target == self.target)?;
        let Entry { stage, since, .. } = entries.remove(nth);
        Some(Attempt {
            pool_key: self,
            stage: Some(stage),
            since,
        })
    }
}

impl Attempt<'_> {
    /// A timeout leaves the stage in place. Any other outcome clears it.
    async fn finish(
        &mut self,
        begin_login: &impl Fn(TlsStream<TcpStream>) -> PendingLogin,
        reply_timeout: Duration,
    ) -> RedisResult<WatchedConnection> {
        // The reply to an earlier login does not prove that the server still runs.
        let needs_ping = !matches!(self.stage, Some(Stage::Handshake(_)));
        if let Some(Stage::Handshake(handshake)) = &mut self.stage {
            let stream = timeout(CONNECT_MAX, handshake).await.map_err(timed_out)?;
            (self.stage, self.since) = (None, Instant::now());
            self.stage = Some(Stage::Login(begin_login(stream?)));
        }
        if let Some(Stage::Login(login)) = &mut self.stage {
            let watched = timeout(reply_timeout, login).await.map_err(timed_out)?;
            (self.stage, self.since) = (None, Instant::now());
            self.stage = Some(Stage::Open(watched?));
        }
        let Some(Stage::Open(watched)) = &self.stage else {
            return Err(io::Error::from(io::ErrorKind::NotConnected).into());
        };
        let mut watched = watched.clone();
        watched.connection.set_response_timeout(reply_timeout);
        if needs_ping {
            // An error reply, such as LOADING, is a value here.
            let ping = cmd("PING");
            let reply = timeout(CONNECT_MAX, watched.connection.send_packed_command(&ping)).await;
            let reply = reply.map_err(timed_out)?;
            if !is_timeout(&reply) {
                self.stage = None;
            }
            reply?;
        }
        self.stage = None;
        watched.pool_key = Some(Arc::new(self.pool_key.clone()));
        Ok(watched)
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        if let Some(stage) = self.stage.take() {
            self.pool_key.keep(stage, self.since);
        }
    }
}

impl TrackedConnection {
    pub(crate) fn new(watched: WatchedConnection) -> Self {
        Self(Arc::new(Requests {
            watched,
            unanswered: AtomicUsize::new(0),
            is_reusable: AtomicBool::new(true),
        }))
    }

    /// For a connection whose name or blocked command must end when it is dropped.
    pub(crate) fn forbid_reuse(&self) {
        self.0.is_reusable.store(false, Ordering::Relaxed);
    }

    /// Waits for requests that are sent over this connection.
    pub(crate) async fn track<T>(&self, requests: RedisFuture<'_, T>) -> RedisResult<T> {
        self.0.unanswered.fetch_add(1, Ordering::Relaxed);
        let result = requests.await;
        if !is_timeout(&result) {
            self.0.unanswered.fetch_sub(1, Ordering::Relaxed);
        }
        result
    }
}

impl ConnectionLike for TrackedConnection {
    fn req_packed_command<'a>(&'a mut self, command: &'a Cmd) -> RedisFuture<'a, Value> {
        let mut connection = self.0.watched.connection.clone();
        Box::pin(async move { self.track(connection.req_packed_command(command)).await })
    }

    fn req_packed_commands<'a>(
        &'a mut self,
        pipeline: &'a Pipeline,
        offset: usize,
        count: usize,
    ) -> RedisFuture<'a, Vec<Value>> {
        let mut connection = self.0.watched.connection.clone();
        Box::pin(async move {
            self.track(connection.req_packed_commands(pipeline, offset, count))
                .await
        })
    }

    fn get_db(&self) -> i64 {
        self.0.watched.connection.get_db()
    }
}

impl Drop for Requests {
    fn drop(&mut self) {
        // The pool key is taken out, or the pool would own itself.
        if *self.unanswered.get_mut() > 0
            && *self.is_reusable.get_mut()
            && let Some(pool_key) = self.watched.pool_key.take()
        {
            pool_key.keep(Stage::Open(self.watched.clone()), Instant::now());
        }
    }
}

fn is_timeout<T>(result: &RedisResult<T>) -> bool {
    result.as_ref().is_err_and(RedisError::is_timeout)
}
