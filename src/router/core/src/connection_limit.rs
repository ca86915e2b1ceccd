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
    pub fn enter(self: &Arc<Self>, max: usize) -> Option<ConnectionGuard> {
        let more = |taken: usize| (taken < max).then(|| taken.saturating_add(1));
        self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, more).ok()?;
        Some(ConnectionGuard(self.clone()))
    }

    /// The number of guards held.
    pub fn taken(&self) -> usize {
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
    fn places_are_bounded_come_back_and_may_become_fewer() {
        let room = Arc::new(ConnectionLimit::default());
        let both = [room.enter(2), room.enter(2)];
        assert!(both.iter().all(Option::is_some) && room.enter(2).is_none());
        assert!(room.enter(3).is_some());
        drop(both);
        let _one = room.enter(1);
        assert!(room.enter(1).is_none());
        assert_eq!(room.taken(), 1);
    }
}
