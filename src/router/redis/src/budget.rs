//! Limits on the bytes buffered for one client and for all of them.
//!
//! Each buffer holds a [`MemoryCharge`] on its client's [`MemoryAccount`]. Charges are rounded down, so small
//! requests and replies write to no shared counter. Server connections are shared and cannot wait for one client; a
//! client beyond a limit is evicted instead.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::task::{Poll, Waker};

use futures_util::task::AtomicWaker;
use metrics::Gauge;

use super::lock::locked;

/// Charges are multiples of this many bytes.
pub(crate) const CHARGE_UNIT_BYTES: usize = 16 * 1024;
pub(crate) const MIB: usize = 1024 * 1024;

/// The limit for which a client was evicted, in MiB.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Exceeded {
    #[error("this connection needs more than {0} MiB of router buffers (`redis.client_buffer_mib`)")]
    Client(usize),
    #[error("clients need more than {0} MiB of router buffers (`redis.total_buffer_mib`), and this one held the most")]
    Total(usize),
}

/// The limits and the usage of all clients.
#[derive(Debug)]
pub(crate) struct MemoryBudget {
    client_limit: AtomicUsize,
    total_limit: AtomicUsize,
    used: AtomicUsize,
    gauge: Gauge,
    /// Keyed by the account's memory address.
    accounts: Mutex<BTreeMap<usize, Weak<MemoryAccount>>>,
}

/// The buffer memory that one client uses.
#[derive(Debug)]
pub(crate) struct MemoryAccount {
    budget: Arc<MemoryBudget>,
    used: AtomicUsize,
    evicted: OnceLock<Exceeded>,
    waker: AtomicWaker,
}

/// One buffer's share of a [`MemoryAccount`]. Dropping it releases the bytes.
#[derive(Debug)]
pub(crate) struct MemoryCharge {
    account: Arc<MemoryAccount>,
    bytes: usize,
}

impl MemoryBudget {
    /// Unlimited until [`Self::set_limits`] is called.
    pub(crate) fn new(gauge: Gauge) -> Arc<Self> {
        Arc::new(Self {
            client_limit: AtomicUsize::new(usize::MAX),
            total_limit: AtomicUsize::new(usize::MAX),
            used: AtomicUsize::new(0),
            gauge,
            accounts: Mutex::default(),
        })
    }

    /// Writes only limits that changed, because sessions call this very often.
    pub(crate) fn set_limits(&self, client_mib: usize, total_mib: usize) {
        for (limit, mib) in [(&self.client_limit, client_mib), (&self.total_limit, total_mib)] {
            let bytes = mib.saturating_mul(MIB);
            if limit.load(Relaxed) != bytes {
                limit.store(bytes, Relaxed);
            }
        }
    }

    /// The limit for one client, in bytes.
    pub(crate) fn client_limit(&self) -> usize {
        self.client_limit.load(Relaxed)
    }

    pub(crate) fn is_half_used(&self) -> bool {
        self.used.load(Relaxed) > self.total_limit.load(Relaxed) / 2
    }

    pub(crate) fn open_memory_account(self: &Arc<Self>) -> Arc<MemoryAccount> {
        let account = Arc::new(MemoryAccount {
            budget: self.clone(),
            used: AtomicUsize::new(0),
            evicted: OnceLock::new(),
            waker: AtomicWaker::new(),
        });
        locked(&self.accounts).insert(Arc::as_ptr(&account).addr(), Arc::downgrade(&account));
        account
    }

    /// Evicts the largest clients until the others hold at most `target` bytes. Clients evicted earlier are about to release theirs.
    fn shrink_to(&self, target: usize) {
        // Dropping an account takes the lock, so none may be dropped while it is held.
        let accounts: Vec<_> = locked(&self.accounts).values().filter_map(Weak::upgrade).collect();
        let live = accounts.iter().filter(|account| account.eviction().is_none());
        let mut live: Vec<_> = live.map(|account| (account.used.load(Relaxed), account)).collect();
        live.sort_by_key(|(used, _)| *used);
        let mut total: usize = live.iter().map(|(used, _)| used).sum();
        while total > target
            && let Some((used, account)) = live.pop()
        {
            account.evict(Exceeded::Total(self.total_limit.load(Relaxed) / MIB));
            total -= used;
        }
    }
}

impl MemoryAccount {
    pub(crate) fn charge(self: &Arc<Self>, bytes: usize) -> MemoryCharge {
        let mut charge = MemoryCharge {
            account: self.clone(),
            bytes: 0,
        };
        charge.set(bytes);
        charge
    }

    /// Why the client must be disconnected, if it must.
    pub(crate) fn eviction(&self) -> Option<Exceeded> {
        self.evicted.get().copied()
    }

    /// As [`Self::eviction`], and wakes one task when the client is evicted.
    pub(crate) fn poll_eviction(&self, waker: &Waker) -> Poll<Exceeded> {
        self.waker.register(waker);
        self.eviction().map_or(Poll::Pending, Poll::Ready)
    }

    /// Evicts the client and returns false if `bytes` exceed its limit.
    pub(crate) fn enforce_limit(&self, bytes: usize) -> bool {
        let limit = self.budget.client_limit();
        if bytes > limit {
            self.evict(Exceeded::Client(limit / MIB));
        }
        bytes <= limit
    }

    /// Whether more requests may be read ahead.
    pub(crate) fn has_room(&self) -> bool {
        self.used.load(Relaxed) <= read_ahead_share(&self.budget.client_limit)
            && self.budget.used.load(Relaxed) <= read_ahead_share(&self.budget.total_limit)
    }

    /// Ends a deadlock for lack of room by evicting this client or the largest ones.
    pub(crate) fn make_room(&self) {
        if self.used.load(Relaxed) > read_ahead_share(&self.budget.client_limit) {
            self.evict(Exceeded::Client(self.budget.client_limit() / MIB));
        } else {
            self.budget.shrink_to(read_ahead_share(&self.budget.total_limit));
        }
    }

    fn evict(&self, reason: Exceeded) {
        if self.evicted.set(reason).is_ok() {
            self.waker.wake();
        }
    }

    fn resize(&self, from: usize, to: usize) {
        let (budget, change) = (&self.budget, to.abs_diff(from));
        budget.gauge.increment(to as f64 - from as f64);
        if to < from {
            self.used.fetch_sub(change, Relaxed);
            budget.used.fetch_sub(change, Relaxed);
            return;
        }
        self.enforce_limit(self.used.fetch_add(change, Relaxed) + change);
        let limit = budget.total_limit.load(Relaxed);
        if budget.used.fetch_add(change, Relaxed) + change > limit {
            budget.shrink_to(limit);
        }
    }
}

impl Drop for MemoryAccount {
    fn drop(&mut self) {
        locked(&self.budget.accounts).remove(&std::ptr::from_ref(self).addr());
    }
}

impl MemoryCharge {
    /// Records the buffer's new size, which may evict this client or others.
    #[inline]
    pub(crate) fn set(&mut self, bytes: usize) {
        let bytes = bytes - bytes % CHARGE_UNIT_BYTES;
        if bytes != self.bytes {
            self.account.resize(std::mem::replace(&mut self.bytes, bytes), bytes);
        }
    }

    pub(crate) const fn account(&self) -> &Arc<MemoryAccount> {
        &self.account
    }
}

impl Drop for MemoryCharge {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// Read-ahead may use seven eighths of a limit. The rest is left for replies.
fn read_ahead_share(limit: &AtomicUsize) -> usize {
    limit.load(Relaxed) / 8 * 7
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_largest_client_is_evicted_for_the_total() {
        let budget = MemoryBudget::new(Gauge::noop());
        budget.set_limits(4, 6);
        let mut charges = [4, 2, 1].map(|mib| budget.open_memory_account().charge(mib * MIB));
        charges[2].set(3 * MIB);
        let evictions = charges.each_ref().map(|charge| charge.account().eviction());
        assert_eq!(evictions, [Some(Exceeded::Total(6)), None, None]);
        drop(charges[2].account().charge(2 * MIB));
        assert_eq!(charges[2].account().eviction(), Some(Exceeded::Client(4)));
        assert_eq!(charges[1].account().eviction(), None);
        drop(charges);
        assert_eq!((budget.used.load(Relaxed), locked(&budget.accounts).len()), (0, 0));
    }
}
