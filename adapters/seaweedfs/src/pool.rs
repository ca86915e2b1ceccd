//! A pool of gRPC connections, one per server.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use quorate_dns::Freshness;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint, Uri};
use tower::service_fn;

use crate::{Error, Tls};

/// The timeout for connecting, including the handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The most connections that are kept. Those to permanently removed servers stay until this limit clears the pool.
const OPEN_MAX: usize = 4096;
/// A connection is dropped once its calls have timed out for this long in total. Reconnecting after every late ping
/// would starve a busy machine.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// The connections by address, each with the time that calls have waited on it since its last reply.
type Connections = BTreeMap<String, (Channel, Duration)>;

/// One connection to each server, shared by all clones.
#[derive(Debug, Clone, Default)]
pub(crate) struct Pool {
    pub(crate) tls: Option<Arc<Tls>>,
    open: Arc<Mutex<Connections>>,
    /// The hung volume servers, by their address in the topology. Repairs do not wait for them.
    pub(crate) hung_servers: watch::Sender<BTreeSet<String>>,
}

impl Pool {
    /// Returns a channel to the gRPC `host:port`.
    pub(crate) async fn channel(&self, address: &str) -> Result<Channel, Error> {
        let known = self.open().get(address).cloned();
        match known {
            Some((channel, _)) => Ok(channel),
            None => self.dial(address).await,
        }
    }

    /// Aborts `call` as soon as the volume server `server_addr` is marked as hung.
    pub(crate) async fn abort_if_hung<T>(
        &self,
        server_addr: Option<&str>,
        call: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let Some(server_addr) = server_addr else {
            return call.await;
        };
        let mut hung_servers = self.hung_servers.subscribe();
        let hangs = async { hung_servers.wait_for(|all| all.contains(server_addr)).await.is_ok() };
        tokio::select! {
            biased;
            true = hangs => Err(Error::Hangs(server_addr.to_owned())),
            result = call => result,
        }
    }

    /// Records how long a call waited without a reply; none if it got one. The machine may return with another IP
    /// address, which the old connection would never reveal.
    pub(crate) fn record_wait(&self, address: &str, silence: Option<Duration>) {
        let mut open = self.open();
        let Some((_, waited)) = open.get_mut(address) else {
            return;
        };
        *waited = silence.map_or(Duration::ZERO, |silence| waited.saturating_add(silence));
        if *waited >= SILENCE_MAX {
            open.remove(address);
        }
    }

    async fn dial(&self, address: &str) -> Result<Channel, Error> {
        let unreachable = |source| Error::Unreachable {
            address: address.to_owned(),
            source,
        };
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let endpoint = Endpoint::from_shared(format!("{scheme}://{address}"));
        let mut endpoint = endpoint
            .map_err(|_| Error::Address(address.to_owned()))?
            .connect_timeout(CONNECT_TIMEOUT);
        if let Some(tls) = &self.tls {
            endpoint = endpoint.tls_config(tls.config()?).map_err(unreachable)?;
        }
        let connecting = endpoint.connect_with_connector(service_fn(connect));
        let dialled = timeout(CONNECT_TIMEOUT, connecting).await.map_err(|_| Error::Timeout {
            address: address.to_owned(),
            call: "a new connection",
            after: CONNECT_TIMEOUT,
        })?;
        let channel = dialled.map_err(unreachable)?;
        let mut open = self.open();
        if open.len() >= OPEN_MAX {
            open.clear();
        }
        open.insert(address.to_owned(), (channel.clone(), Duration::ZERO));
        Ok(channel)
    }

    fn open(&self) -> MutexGuard<'_, Connections> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The transport of a channel, which also calls this to reconnect.
async fn connect(uri: Uri) -> io::Result<TokioIo<TcpStream>> {
    let address = uri.authority().ok_or(io::ErrorKind::InvalidInput)?;
    let stream = quorate_dns::connect(address.as_str(), Freshness::CURRENT).await?;
    stream.set_nodelay(true)?;
    Ok(TokioIo::new(stream))
}
