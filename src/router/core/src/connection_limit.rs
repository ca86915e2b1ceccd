//! A non-blocking concurrency limit. The maximum is passed with each call, so a reload can change it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Counts the current holders.
#[derive(Debug, Default)]
pub struct ConnectionLimit(AtomicUsize);

/// Counts towards the limit until it is dropped.
#[derive(Debug)]
pub struct ConnectionGuard(Arc<ConnectionLimit>);

impl ConnectionLimit {
    /// Acquires a guard, unless `max` are already held.
    pub fn try_acquire(self: &Arc<Self>, max: usize) -> Option<ConnectionGuard> {
        let increment = |in_use: usize| (in_use < max).then(|| in_use.saturating_add(1));
        self.0
            .try_update(Ordering::Relaxed, Ordering::Relaxed, increment)
            .ok()?;
        Some(ConnectionGuard(self.clone()))
    }

    /// The number of guards held.
    pub fn in_use(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permits_are_bounded_and_released_and_the_limit_may_shrink() {
        let limit = Arc::new(ConnectionLimit::default());
        let both = [limit.try_acquire(2), limit.try_acquire(2)];
        assert!(both.iter().all(Option::is_some) && limit.try_acquire(2).is_none());
        assert!(limit.try_acquire(3).is_some());
        drop(both);
        let _one = limit.try_acquire(1);
        assert!(limit.try_acquire(1).is_none());
        assert_eq!(limit.in_use(), 1);
    }
}
