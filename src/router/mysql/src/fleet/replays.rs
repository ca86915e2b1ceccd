//! Who goes first at a new primary: transactions that were open. Rows that they have inserted shall keep the ids that their clients
//! know, which the new primary would otherwise give to new rows.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

/// Longest wait for them. Most take a few milliseconds.
const FIRST_WITHIN: Duration = Duration::from_millis(50);

/// How many sessions wait for a primary with an open transaction, or replay it.
#[derive(Debug)]
pub(crate) struct Replays(Arc<watch::Sender<usize>>);

/// One of them, until it is dropped.
#[derive(Debug)]
pub(crate) struct Replaying(Arc<watch::Sender<usize>>);

impl Default for Replays {
    fn default() -> Self {
        Self(Arc::new(watch::Sender::new(0)))
    }
}

impl Replays {
    /// Counts a session with an open transaction.
    pub(crate) fn enter(&self) -> Replaying {
        self.0.send_modify(|count| *count = count.saturating_add(1));
        Replaying(self.0.clone())
    }

    /// Waits until no transaction is to be replayed, or for long enough.
    pub(crate) async fn settled(&self) {
        if *self.0.borrow() > 0 {
            let mut count = self.0.subscribe();
            // Whoever takes longer finds its ids taken perhaps, and is told to start again.
            let _late = timeout(FIRST_WITHIN, count.wait_for(|count| *count == 0)).await;
        }
    }
}

impl Drop for Replaying {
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
        // It is never done, and this ends.
        replays.settled().await;
        drop(second);
        assert_eq!(*replays.0.borrow(), 0);
    }
}
