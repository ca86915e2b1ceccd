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
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// A node's liveness, as seen through the monitor's connection.
#[derive(Debug, Default)]
pub(crate) struct Pulse {
    last: watch::Sender<Beat>,
    wanted: Notify,
}

/// The monitor's last successful poll.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Beat {
    /// The generation of the monitor's connection.
    connection: u64,
    /// When the poll was sent; `None` if the connection is closed or has had no reply yet.
    asked: Option<Moment>,
}

/// Held for the lifetime of the monitor's connection.
#[derive(Debug)]
pub(crate) struct Heart(Arc<Pulse>);

impl Pulse {
    /// Records that the monitor has a new connection.
    pub(crate) fn begin(self: &Arc<Self>) -> Heart {
        self.next_connection();
        Heart(self.clone())
    }

    fn next_connection(&self) {
        self.last.send_modify(|last| {
            *last = Beat {
                connection: last.connection.wrapping_add(1),
                asked: None,
            };
        });
    }

    /// Resolves when a session needs an immediate poll.
    pub(crate) async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// Whether the same server process is still answering the monitor. False if that is unknown.
    pub(crate) async fn lives_on(&self, clock: Clock) -> bool {
        let mut beats = self.last.subscribe();
        let before = *beats.borrow_and_update();
        if before.asked.is_none() {
            return false;
        }
        let answered = async {
            sleep(GRACE).await;
            let since = clock.now();
            self.wanted.notify_one();
            loop {
                let last = *beats.borrow_and_update();
                if last.connection != before.connection {
                    return false;
                }
                if last.asked.is_some_and(|asked| asked >= since) {
                    return true;
                }
                if beats.changed().await.is_err() {
                    return false;
                }
            }
        };
        timeout(ANSWER_MAX, answered).await.unwrap_or_default()
    }
}

impl Heart {
    /// Records a reply to the poll sent at `asked`.
    pub(crate) fn beats(&self, asked: Moment) {
        self.0.last.send_modify(|last| last.asked = Some(asked));
    }
}

impl Drop for Heart {
    fn drop(&mut self) {
        self.0.next_connection();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_server_lives_on_if_the_same_connection_answers_later() {
        let pulse = Arc::new(Pulse::default());
        assert!(!pulse.lives_on(Clock).await, "nobody can say");
        let heart = pulse.begin();
        heart.beats(Clock.now());
        let answers = async {
            pulse.wanted().await;
            heart.beats(Clock.now());
        };
        assert!(tokio::join!(pulse.lives_on(Clock), answers).0);
        assert!(!pulse.lives_on(Clock).await, "it does not answer any more");
    }

    #[tokio::test]
    async fn a_server_that_was_restarted_is_another_one() {
        let pulse = Arc::new(Pulse::default());
        let heart = pulse.begin();
        heart.beats(Clock.now());
        let restart = async {
            pulse.wanted().await;
            drop(heart);
            let heart = pulse.begin();
            heart.beats(Clock.now());
            heart
        };
        assert!(!tokio::join!(pulse.lives_on(Clock), restart).0);
    }
}
