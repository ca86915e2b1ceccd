//! Limits the connections that have not authenticated yet.
//!
//! Any client that reaches a port can open connections and stay silent. With a plain limit, those would take every slot
//! and cause an outage. Rule: at the limit, a new connection evicts the oldest one of the address that holds the most
//! slots. A legitimate peer needs its slot for only milliseconds. Invariant: an address from which a peer has
//! authenticated never loses a slot to an address from which none has.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::net::{IpAddr, Ipv6Addr};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

/// The number of remembered peer addresses, which is more than any deployment has. At the limit, the set is cleared.
const KNOWN_MAX: usize = 4096;

/// The limits on unauthenticated connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PreAuthLimits {
    /// The limit for all addresses together.
    pub total: usize,
    /// The limit for one address. For IPv6 it applies to a /64 network, all of which one host can use.
    pub per_address: usize,
}

/// The unauthenticated connections of one listener.
#[derive(Debug)]
pub struct PreAuthLimiter {
    limits: PreAuthLimits,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    next: u64,
    /// Oldest first.
    waiting: BTreeMap<u64, Waiting>,
    known: HashSet<IpAddr>,
}

#[derive(Debug)]
struct Waiting {
    from: IpAddr,
    evicted: CancellationToken,
}

impl PreAuthLimiter {
    /// Creates a limiter with no connections.
    #[must_use]
    pub fn new(limits: PreAuthLimits) -> Arc<Self> {
        Arc::new(Self {
            limits,
            inner: Mutex::default(),
        })
    }

    /// Admits a new connection, evicting another if necessary. `None` if known addresses hold all slots and this
    /// address is unknown.
    pub fn admit(self: &Arc<Self>, from: IpAddr) -> Option<PreAuthPermit> {
        let from = host(from);
        let mut inner = self.lock();
        if let Some(victim) = inner.victim(from, self.limits)? {
            let waiting = inner.waiting.remove(&victim)?;
            waiting.evicted.cancel();
        }
        let id = inner.next;
        inner.next = inner.next.wrapping_add(1);
        let evicted = CancellationToken::new();
        let waiting = Waiting {
            from,
            evicted: evicted.clone(),
        };
        inner.waiting.insert(id, waiting);
        Some(PreAuthPermit {
            limiter: self.clone(),
            id,
            from,
            evicted,
        })
    }

    /// Poisoning is ignored: at worst, a panic under the lock leaks a slot.
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    /// The connection to evict for a new one from `from`. `Some(None)` if a slot is free, and `None` if the new one
    /// must be refused.
    fn victim(&self, from: IpAddr, limits: PreAuthLimits) -> Option<Option<u64>> {
        let connections_from = |address: IpAddr| self.waiting.iter().filter(move |(_, it)| it.from == address);
        if connections_from(from).count() >= limits.per_address {
            return Some(connections_from(from).next().map(|(id, _)| *id));
        }
        if self.waiting.len() < limits.total {
            return Some(None);
        }
        let mut slots_by_address: HashMap<IpAddr, (usize, u64)> = HashMap::new();
        for (id, waiting) in &self.waiting {
            let (count, _oldest) = slots_by_address.entry(waiting.from).or_insert((0, *id));
            *count += 1;
        }
        let busiest = slots_by_address
            .into_iter()
            .filter(|(address, _)| self.known.contains(&from) || !self.known.contains(address))
            .max_by_key(|(address, (count, oldest))| {
                (!self.known.contains(address), *count, std::cmp::Reverse(*oldest))
            });
        busiest.map(|(_, (_, oldest))| Some(oldest))
    }
}

/// The address under which a client is counted.
fn host(from: IpAddr) -> IpAddr {
    match from.to_canonical() {
        IpAddr::V6(address) if !address.is_loopback() => {
            let [a, b, c, d, ..] = address.segments();
            Ipv6Addr::new(a, b, c, d, 0, 0, 0, 0).into()
        }
        address => address,
    }
}

/// A connection's slot, released on drop.
#[derive(Debug)]
pub struct PreAuthPermit {
    limiter: Arc<PreAuthLimiter>,
    id: u64,
    from: IpAddr,
    evicted: CancellationToken,
}

impl PreAuthPermit {
    /// Resolves when the connection is evicted and must be closed. Never resolves after [`PreAuthPermit::mark_authenticated`].
    pub async fn evicted(&self) {
        self.evicted.cancelled().await;
    }

    /// Marks the peer as authenticated: releases its slot and remembers its address.
    pub fn mark_authenticated(&self) {
        let mut inner = self.limiter.lock();
        if inner.waiting.remove(&self.id).is_none() {
            return;
        }
        if inner.known.len() >= KNOWN_MAX {
            inner.known.clear();
        }
        inner.known.insert(self.from);
    }
}

impl Drop for PreAuthPermit {
    fn drop(&mut self) {
        self.limiter.lock().waiting.remove(&self.id);
    }
}

/// A stream whose reads fail once its connection is evicted.
#[derive(Debug)]
pub struct Evictable<S> {
    stream: S,
    evicted: Pin<Box<WaitForCancellationFutureOwned>>,
}

impl<S> Evictable<S> {
    /// Wraps `stream`, which is usable until `permit` is evicted.
    pub fn new(stream: S, permit: &PreAuthPermit) -> Self {
        Self {
            stream,
            evicted: Box::pin(permit.evicted.clone().cancelled_owned()),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Evictable<S> {
    /// Only reads check for eviction, because a silent connection is always waiting in a read.
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.evicted.as_mut().poll(context).is_ready() {
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut self.stream).poll_read(context, into)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Evictable<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    fn from(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    fn limits(total: usize, per_address: usize) -> Arc<PreAuthLimiter> {
        PreAuthLimiter::new(PreAuthLimits { total, per_address })
    }

    #[test]
    fn the_newest_connection_evicts_the_oldest_of_its_own_address() {
        let limiter = limits(10, 2);
        let slots_by_address: Vec<_> = (0..4).map(|_| limiter.admit(from(1)).unwrap()).collect();
        let evicted: Vec<_> = slots_by_address.iter().map(|it| it.evicted.is_cancelled()).collect();
        assert_eq!(evicted, [true, true, false, false]);
        let other = limiter.admit(from(2)).unwrap();
        assert!(!slots_by_address[2].evicted.is_cancelled() && !other.evicted.is_cancelled());
        drop(slots_by_address);
        drop(other);
        assert!(limiter.lock().waiting.is_empty());
    }

    #[test]
    fn a_flood_from_one_address_evicts_no_other() {
        let limiter = limits(6, 5);
        let honest = [limiter.admit(from(1)).unwrap(), limiter.admit(from(2)).unwrap()];
        let flood: Vec<_> = (0..1000).map(|_| limiter.admit(from(9)).unwrap()).collect();
        assert!(honest.iter().all(|it| !it.evicted.is_cancelled()));
        assert_eq!(flood.iter().filter(|it| !it.evicted.is_cancelled()).count(), 4);
        assert!(limiter.lock().waiting.len() <= 6);
    }

    #[test]
    fn known_addresses_are_not_evicted_by_many_unknown_ones() {
        let limiter = limits(3, 3);
        limiter.admit(from(1)).unwrap().mark_authenticated();
        let known = [limiter.admit(from(1)).unwrap(), limiter.admit(from(1)).unwrap()];
        let crowd: Vec<_> = (10..100).map(|it| limiter.admit(from(it)).unwrap()).collect();
        assert!(known.iter().all(|it| !it.evicted.is_cancelled()));
        let third = limiter.admit(from(1)).unwrap();
        assert!(crowd.iter().all(|it| it.evicted.is_cancelled()));
        assert!(
            limiter.admit(from(200)).is_none(),
            "an unknown address never evicts a known one"
        );
        drop(third);
        assert!(limiter.admit(from(200)).is_some());
    }

    #[test]
    fn an_authenticated_peer_holds_no_slot_and_is_never_evicted() {
        let limiter = limits(1, 1);
        let peer = limiter.admit(from(1)).unwrap();
        peer.mark_authenticated();
        let _next = limiter.admit(from(1)).unwrap();
        assert!(!peer.evicted.is_cancelled());
    }

    #[test]
    fn one_ipv6_host_is_one_address() {
        let limiter = limits(100, 1);
        let first = limiter.admit("2001:db8::1".parse().unwrap()).unwrap();
        let _second = limiter.admit("2001:db8::ffff:2".parse().unwrap()).unwrap();
        assert!(first.evicted.is_cancelled());
        let mapped = limiter.admit("::ffff:10.0.0.1".parse().unwrap()).unwrap();
        let _same = limiter.admit(from(1)).unwrap();
        assert!(mapped.evicted.is_cancelled());
    }

    #[tokio::test]
    async fn a_silent_stream_breaks_when_it_is_evicted() {
        let limiter = limits(1, 1);
        let (_silent, stream) = tokio::io::duplex(1);
        let permit = limiter.admit(from(1)).unwrap();
        let mut stream = Evictable::new(stream, &permit);
        let newcomer = async {
            tokio::task::yield_now().await;
            limiter.admit(from(1))
        };
        let (read, _newcomer) = tokio::join!(stream.read_u8(), newcomer);
        assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
    }
}
