//! Connections to single nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, select_all};
use quorate_dns::Freshness;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, RedisResult};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::stalled::{PoolKey, WatchedConnection};
use crate::timeouts::{CONNECT_MAX, RECONNECT_MAX, timed_out};
use crate::{Account, Conflicts, Tls};

/// A client for the nodes of a cluster, which connects to each node separately.
#[derive(Debug, Clone, Default)]
pub struct Client {
    pub(crate) account: Account,
    pub(crate) tls: Option<Tls>,
    /// The tasks that drive the connections; each ends with its connection.
    drivers: TaskTracker,
    /// The connections of the last polls, by address; `None` unless the client is [persistent](Self::persistent) or
    /// [polling](Self::polling).
    cached_connections: Option<Arc<Mutex<BTreeMap<String, WatchedConnection>>>>,
    /// Addresses at which the last poll of a persistent client timed out.
    unreachable: Arc<Mutex<BTreeSet<String>>>,
    is_persistent: bool,
    pub(crate) conflicts: Arc<Mutex<Conflicts>>,
}

impl Client {
    /// A client that logs in with this account everywhere.
    #[must_use]
    pub fn new(account: Account) -> Self {
        Self {
            account,
            ..Self::default()
        }
    }

    /// Sets the TLS configuration.
    #[must_use]
    pub fn encrypted(self, tls: Option<Tls>) -> Self {
        Self { tls, ..self }
    }

    /// Keeps the connections of polls until the client is dropped, because a TLS handshake costs both sides more than a
    /// poll.
    #[must_use]
    pub fn persistent(self) -> Self {
        Self {
            cached_connections: Some(Arc::default()),
            is_persistent: true,
            ..self
        }
    }

    /// A copy for one polling loop. It keeps connections like a persistent client, but never shortens the connect timeout.
    #[must_use]
    pub fn polling(&self) -> Self {
        Self {
            cached_connections: Some(Arc::default()),
            ..self.clone()
        }
    }

    /// Whether it connects with TLS.
    #[must_use]
    pub const fn is_encrypted(&self) -> bool {
        self.tls.is_some()
    }

    pub(crate) fn cached_connections(&self) -> Option<MutexGuard<'_, BTreeMap<String, WatchedConnection>>> {
        Some(
            self.cached_connections
                .as_ref()?
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }

    /// Returns when a server closes a connection kept from a poll, as a killed server does immediately. Each close is
    /// reported once.
    pub async fn connection_closed(&self) {
        let close_signals: Vec<_> = self.cached_connections().map_or_else(Vec::new, |cached_connections| {
            let close_signals = cached_connections
                .values()
                .map(|it| it.closed.clone().cancelled_owned());
            close_signals.map(Box::pin).collect()
        });
        if close_signals.is_empty() {
            return pending().await;
        }
        select_all(close_signals).await;
        if let Some(mut cached_connections) = self.cached_connections() {
            cached_connections.retain(|_, it| !it.closed.is_cancelled());
        }
    }

    /// Opens a TCP connection for a poll.
    pub(crate) async fn dial_for_poll(&self, address: &str) -> io::Result<TcpStream> {
        let unreachable = || self.unreachable.lock().unwrap_or_else(PoisonError::into_inner);
        let limit = if unreachable().remove(address) {
            RECONNECT_MAX
        } else {
            CONNECT_MAX
        };
        let dialled = self.dial_within(address, limit).await;
        if self.is_persistent
            && dialled
                .as_ref()
                .is_err_and(|error| error.kind() == io::ErrorKind::TimedOut)
        {
            unreachable().insert(address.to_owned());
        }
        dialled
    }

    /// Opens a TCP connection.
    pub(crate) async fn dial(&self, address: &str) -> io::Result<TcpStream> {
        self.dial_within(address, CONNECT_MAX).await
    }

    async fn dial_within(&self, address: &str, limit: Duration) -> io::Result<TcpStream> {
        let dialled = timeout(limit, quorate_dns::connect(address, Freshness::CURRENT)).await;
        let stream = dialled.map_err(timed_out).flatten().inspect_err(|_| {
            if let Some(tls) = &self.tls {
                tls.stalled().forget(address);
            }
        })?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }

    pub(crate) async fn open(&self, address: &str, reply_timeout: Duration) -> RedisResult<MultiplexedConnection> {
        let opened = self.open_on(self.dial(address).await?, address, reply_timeout).await?;
        Ok(opened.connection)
    }

    /// Performs the TLS handshake, if TLS is configured, and logs in.
    pub(crate) async fn open_on(
        &self,
        stream: TcpStream,
        address: &str,
        reply_timeout: Duration,
    ) -> RedisResult<WatchedConnection> {
        let Some(tls) = &self.tls else {
            return self.log_in(stream, reply_timeout).await;
        };
        // A connection that timed out earlier is kept in the `stalled` pool and continued, which saves a handshake.
        let pool_key = PoolKey::new(tls.stalled(), address, &stream, &self.account);
        let handshake = || tls.handshake(address, stream);
        let login = |stream| self.begin_login(stream, reply_timeout);
        Box::pin(pool_key.open(handshake, login, reply_timeout)).await
    }

    /// Logs in with a timeout. The library's own timeouts start only after the login, which a frozen server never
    /// answers.
    pub(crate) async fn log_in<S>(&self, stream: S, reply_timeout: Duration) -> RedisResult<WatchedConnection>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        timeout(reply_timeout, self.begin_login(stream, reply_timeout))
            .await
            .map_err(timed_out)?
    }

    /// A login without a timeout, which may outlive its caller.
    pub(crate) fn begin_login<S>(
        &self,
        stream: S,
        reply_timeout: Duration,
    ) -> BoxFuture<'static, RedisResult<WatchedConnection>>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
    {
        let config = AsyncConnectionConfig::new().set_response_timeout(Some(reply_timeout));
        let (login, drivers) = (self.account.login(), self.drivers.clone());
        Box::pin(async move {
            let (connection, driver) = MultiplexedConnection::new_with_config(&login, stream, config).await?;
            let closed = CancellationToken::new();
            let on_close = closed.clone();
            drivers.spawn(driver.map(move |()| on_close.cancel()));
            Ok(WatchedConnection {
                connection,
                last_poll_duration: Duration::ZERO,
                pool_key: None,
                closed,
            })
        })
    }
}
