//! Gives transaction replays priority on a new primary. Their inserts must reuse the auto-increment ids that their
//! clients already know, which the primary would otherwise assign to new rows.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

/// The longest that other sessions wait for replays. Most take a few milliseconds.
const PRIORITY_TIMEOUT: Duration = Duration::from_millis(50);

/// Counts the sessions with an open transaction that are waiting for a primary or replaying.
#[derive(Debug)]
pub(crate) struct Replays(Arc<watch::Sender<usize>>);

/// Counts one such session until dropped.
#[derive(Debug)]
pub(crate) struct ReplayGuard(Arc<watch::Sender<usize>>);

impl Default for Replays {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(0)))
    }
}

impl Replays {
    /// Counts a session with an open transaction.
    pub(crate) fn enter(&self) -> ReplayGuard {
        self.0.send_modify(|count| *count = count.saturating_add(1));
        ReplayGuard(self.0.clone())
    }

    /// Waits until no replay is pending, for at most `PRIORITY_TIMEOUT`.
    pub(crate) async fn wait_until_done(&self) {
        if *self.0.borrow() > 0 {
            let mut count = self.0.subscribe();
            // A slower replay may find its ids taken; its client then has to retry the transaction.
            let _late = timeout(PRIORITY_TIMEOUT, count.wait_for(|count| *count == 0)).await;
        }
    }
}

impl Drop for ReplayGuard {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count = count.saturating_sub(1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn others_wait_for_replays_but_not_for_ever() {
        let replays = Replays::default();
        let (first, second) = (replays.enter(), replays.enter());
        drop(first);
        assert_eq!(*replays.0.borrow(), 1);
        // The replay never finishes, so this wait must time out.
        replays.wait_until_done().await;
        drop(second);
        assert_eq!(*replays.0.borrow(), 0);
    }
}
