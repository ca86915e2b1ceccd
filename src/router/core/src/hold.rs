//! Holds new connections while there is no primary, up to `limits.hold_max` of them for `limits.hold_wait_ms`.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::config::LiveConfig;
use crate::connection_limit::{ConnectionGuard, ConnectionLimit};

/// Counts and limits the held connections.
#[derive(Debug)]
pub struct HoldQueue {
    limit: Arc<ConnectionLimit>,
    config: LiveConfig,
}

/// Counts one held connection until it is dropped.
#[derive(Debug)]
pub struct HoldGuard {
    _guard: ConnectionGuard,
    since: Instant,
    wait: Duration,
}

impl HoldQueue {
    /// An empty queue with the configured limits.
    pub fn new(config: LiveConfig) -> Self {
        Self {
            limit: Arc::default(),
            config,
        }
    }

    /// Starts holding a connection. Returns `None` if the limit is reached.
    pub fn enter(&self) -> Option<HoldGuard> {
        let config = self.config.load();
        let guard = self.limit.try_acquire(config.limits.hold_max)?;
        Some(HoldGuard {
            _guard: guard,
            since: Instant::now(),
            wait: config.limits.hold_wait(),
        })
    }

    /// The number of held connections.
    pub fn held_count(&self) -> u64 {
        u64::try_from(self.limit.in_use()).unwrap_or(u64::MAX)
    }

    /// The maximum number of held connections.
    pub fn max(&self) -> usize {
        self.config.load().limits.hold_max
    }
}

impl HoldGuard {
    /// Resolves when the hold times out.
    pub async fn expired(&self) {
        tokio::time::sleep_until(self.since + self.wait).await;
    }

    /// The wait so far.
    pub fn waited(&self) -> Duration {
        self.since.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use arc_swap::ArcSwap;

    use super::*;
    use crate::config::Config;
    use quorate_testkit::minimal_router_config;

    #[test]
    fn the_hold_queue_is_bounded_and_tickets_are_released() {
        let mut config: Config = serde_json::from_value(minimal_router_config()).unwrap();
        config.limits.hold_max = 1;
        let hold = HoldQueue::new(Arc::new(ArcSwap::from_pointee(config)));
        let ticket = hold.enter();
        assert!(ticket.is_some() && hold.enter().is_none());
        assert_eq!(hold.held_count(), 1);
        drop(ticket);
        assert!(hold.enter().is_some());
    }
}
