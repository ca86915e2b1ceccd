//! Whether a server lives on that has closed a connection: then somebody killed that connection, and what ran on it must not be
//! started again. The router's own connection to the server tells, which a dead or restarted one does not have any more.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::Moment;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

/// A server that is shut down closes its connections one after the other. Only an answer that was asked for later proves that it
/// lives on.
const GRACE: Duration = Duration::from_millis(20);
/// Longest wait for that answer.
const ANSWER_MAX: Duration = Duration::from_secs(2);

/// What the router's own connection to a node tells of it.
#[derive(Debug, Default)]
pub(crate) struct Pulse {
    last: watch::Sender<Beat>,
    wanted: Notify,
}

/// The last answer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Beat {
    /// Which connection of the router's own it came through; they are counted.
    connection: u64,
    /// When it was asked for; none if the connection is gone, or has not answered yet.
    asked: Option<Moment>,
}

/// The router's own connection, while it lasts.
#[derive(Debug)]
pub(crate) struct Heart(Arc<Pulse>);

impl Pulse {
    /// The router has a connection of its own now.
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

    /// Resolves when somebody wants to know now.
    pub(crate) async fn wanted(&self) {
        self.wanted.notified().await;
    }

    /// Whether the process that served the router a moment ago still does. False if nobody can say.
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
    /// The server has answered what was asked at `asked`.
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
