//! The public entry points. The cache is process-wide, like the system resolver behind it, so all engines and runtimes
//! share it.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, LazyLock};

use dns_lookup::LookupErrorKind;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::net::TcpStream;

use crate::dial;
use crate::record::{Failure, Freshness};
use crate::resolver::Resolver;

/// The name of the cache in a component's data directory.
pub const CACHE_FILE: &str = "dns-cache.json";

static RESOLVER: LazyLock<Arc<Resolver>> = LazyLock::new(|| Resolver::new(system_lookup));

/// Loads the addresses that an earlier run saved at `path`, and saves changes there. A process that uses no names writes nothing.
pub fn persist(path: PathBuf) {
    RESOLVER.persist(path);
}

/// Resolves these `host:port` addresses in the background and keeps them current, so that a first dial needs no DNS.
pub fn prefetch(addresses: impl IntoIterator<Item = impl AsRef<str>>) {
    for address in addresses {
        // The port is not parsed: SeaweedFS writes `host:port.grpcport`.
        if let Some((host, _)) = address.as_ref().rsplit_once(':')
            && !host.starts_with('[')
            && host.parse::<IpAddr>().is_err()
        {
            RESOLVER.prefetch(host);
        }
    }
}

/// Connects to `host:port`. The caller sets the timeout.
///
/// # Errors
/// If the host has no usable address, or none accepts the connection.
pub async fn connect(address: &str, freshness: Freshness) -> io::Result<TcpStream> {
    dial::connect(&RESOLVER, address, freshness).await
}

/// The addresses of `host:port`.
///
/// # Errors
/// If `address` is malformed, or the host has no usable address.
pub async fn resolve(address: &str, freshness: Freshness) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = address.parse() {
        return Ok(vec![address]);
    }
    let (host, port) = dial::split(address)?;
    resolve_host(host, port, freshness).await
}

/// Like [`resolve`], with a separate host and port.
///
/// # Errors
/// If the host has no usable address.
pub async fn resolve_host(host: &str, port: u16, freshness: Freshness) -> io::Result<Vec<SocketAddr>> {
    let addresses = RESOLVER.resolve(host, freshness).await?;
    Ok(addresses.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
}

/// For `reqwest::ClientBuilder::dns_resolver`.
impl Resolve for Freshness {
    fn resolve(&self, name: Name) -> Resolving {
        let freshness = *self;
        Box::pin(async move { Ok(Box::new(resolve_host(name.as_str(), 0, freshness).await?.into_iter()) as Addrs) })
    }
}

fn system_lookup(host: &str) -> Result<Vec<IpAddr>, Failure> {
    match dns_lookup::lookup_host(host) {
        Ok(addresses) => Ok(addresses.collect()),
        Err(error) if matches!(error.kind(), LookupErrorKind::NoName | LookupErrorKind::NoData) => {
            Err(Failure::NoSuchName)
        }
        Err(error) => Err(Failure::Unavailable(error.to_string())),
    }
}
