//! Distinguishes a killed connection from a server failure.
//!
//! If the monitor's existing connection still gets replies, the server has neither died nor restarted. The lost
//! connection was then killed, and its statement must not be retried.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::Moment;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

/// A server that is shutting down closes its connections one by one, so only a request sent after this delay proves it
/// alive.
const GRACE: Duration = Duration::from_millis(20);
/// Timeout for the reply to that request.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// A node's liveness, as seen through the monitor's connection.
#[derive(Debug, Default)]
pub(crate) struct Liveness {
    last: watch::Sender<LastPoll>,
    poll_requested: Notify,
}

/// The monitor's last successful poll.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct LastPoll {
    /// The generation of the monitor's connection.
    connection: u64,
    /// When the poll was sent; `None` if the connection is closed or has had no reply yet.
    sent_at: Option<Moment>,
}

/// Held for the lifetime of the monitor's connection.
#[derive(Debug)]
pub(crate) struct LivenessGuard(Arc<Liveness>);

impl Liveness {
    /// Records that the monitor has a new connection.
    pub(crate) fn begin(self: &Arc<Self>) -> LivenessGuard {
        self.next_connection();
        LivenessGuard(self.clone())
    }

    fn next_connection(&self) {
        self.last.send_modify(|last| {
            *last = LastPoll {
                connection: last.connection.wrapping_add(1),
                sent_at: None,
            };
        });
    }

    /// Resolves when a session needs an immediate poll.
    pub(crate) async fn poll_requested(&self) {
        self.poll_requested.notified().await;
    }

    /// Whether the same server process is still answering the monitor. False if that is unknown.
    pub(crate) async fn is_still_running(&self, clock: Clock) -> bool {
        let mut polled = self.last.subscribe();
        let before = *polled.borrow_and_update();
        if before.sent_at.is_none() {
            return false;
        }
        let answered = async {
            sleep(GRACE).await;
            let since = clock.now();
            self.poll_requested.notify_one();
            loop {
                let last = *polled.borrow_and_update();
                if last.connection != before.connection {
                    return false;
                }
                if last.sent_at.is_some_and(|sent_at| sent_at >= since) {
                    return true;
                }
                if polled.changed().await.is_err() {
                    return false;
                }
            }
        };
        timeout(REPLY_TIMEOUT, answered).await.unwrap_or_default()
    }
}

impl LivenessGuard {
    /// Records a reply to the poll sent at `sent_at`.
    pub(crate) fn polled(&self, sent_at: Moment) {
        self.0.last.send_modify(|last| last.sent_at = Some(sent_at));
    }
}

impl Drop for LivenessGuard {
    fn drop(&mut self) {
        self.0.next_connection();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_server_lives_on_if_the_same_connection_answers_later() {
        let liveness = Arc::new(Liveness::default());
        assert!(!liveness.is_still_running(Clock).await, "no monitor is connected");
        let monitor = liveness.begin();
        monitor.polled(Clock.now());
        let answers = async {
            liveness.poll_requested().await;
            monitor.polled(Clock.now());
        };
        assert!(tokio::join!(liveness.is_still_running(Clock), answers).0);
        assert!(!liveness.is_still_running(Clock).await, "it does not answer any more");
    }

    #[tokio::test]
    async fn a_server_that_was_restarted_is_another_one() {
        let liveness = Arc::new(Liveness::default());
        let monitor = liveness.begin();
        monitor.polled(Clock.now());
        let restart = async {
            liveness.poll_requested().await;
            drop(monitor);
            let monitor = liveness.begin();
            monitor.polled(Clock.now());
            monitor
        };
        assert!(!tokio::join!(liveness.is_still_running(Clock), restart).0);
    }
}
