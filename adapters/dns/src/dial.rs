//! TCP connections to `host:port`.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::net::TcpStream;
use tokio::time::sleep;

use crate::record::Freshness;
use crate::resolver::Resolver;

/// The next address is tried after this long without a reply. An unreachable host sends no reset.
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(100);

/// Splits `host:port`. Redis writes IPv6 addresses without brackets.
pub(crate) fn split(address: &str) -> io::Result<(&str, u16)> {
    let parts = address.rsplit_once(':').filter(|(host, _)| !host.is_empty());
    let parts = parts.and_then(|(host, port)| Some((host, port.parse().ok()?)));
    parts.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, format!("{address:?} is not HOST:PORT")))
}

pub(crate) async fn connect(resolver: &Arc<Resolver>, address: &str, freshness: Freshness) -> io::Result<TcpStream> {
    if let Ok(address) = address.parse::<SocketAddr>() {
        return TcpStream::connect(address).await;
    }
    let (host, port) = split(address)?;
    let attempt = move |ip| TcpStream::connect(SocketAddr::new(ip, port));
    match host.parse() {
        Ok(ip) => attempt(ip).await,
        // Boxed, so that it does not enlarge every client session of a router.
        Err(_) => Box::pin(race(resolver, host, freshness, attempt)).await,
    }
}

/// Tries each address of `host` once, including those that a lookup returns meanwhile. The first success wins.
pub(crate) async fn race<T, F: Future<Output = io::Result<T>>>(
    resolver: &Arc<Resolver>,
    host: &str,
    freshness: Freshness,
    attempt: impl Fn(IpAddr) -> F,
) -> io::Result<T> {
    let (mut tried, mut attempts) = (Vec::new(), FuturesUnordered::new());
    let mut last_error = io::ErrorKind::AddrNotAvailable.into();
    let mut addresses = resolver.resolve(host, freshness).await?;
    loop {
        if let Some(ip) = addresses.iter().find(|ip| !tried.contains(*ip)) {
            tried.push(*ip);
            attempts.push(attempt(*ip));
        }
        tokio::select! {
            result = attempts.next() => match result {
                Some(Ok(connection)) => return Ok(connection),
                Some(Err(error)) => last_error = error,
                None => return Err(last_error),
            },
            () = sleep(NEXT_ADDRESS_AFTER) => {}
        }
        addresses = resolver.watch(host).borrow().answer(host, freshness)?;
    }
}
