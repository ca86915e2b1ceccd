//! Notifies waiting reads that their replica is unresponsive.
//!
//! A machine that loses power closes no connections, and a long query sends nothing either. Only the monitor's requests
//! can distinguish the two.

use std::future::pending;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::Moment;
use tokio::sync::watch;
use tokio::time::sleep;

/// Whether a node answers the monitor.
#[derive(Debug, Default)]
pub(crate) struct StallDetector(watch::Sender<State>);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct State {
    /// When the oldest unanswered request was sent.
    since: Option<Moment>,
    /// That request is overdue, although other servers answer.
    is_confirmed: bool,
}

impl StallDetector {
    /// Records a request by the monitor. Returns when the oldest unanswered one was sent.
    pub(crate) fn requested(&self, now: Moment) -> Moment {
        let mut oldest = now;
        self.0.send_if_modified(|state| {
            oldest = *state.since.get_or_insert(now);
            false
        });
        oldest
    }

    /// Marks the request as overdue.
    pub(crate) fn confirm(&self) {
        self.0.send_modify(|state| state.is_confirmed = true);
    }

    /// Records a reply. Waiting reads are woken only if the node was marked unresponsive.
    pub(crate) fn answered(&self) {
        self.0.send_if_modified(|state| std::mem::take(state).is_confirmed);
    }

    /// Resolves when a read that starts now should be abandoned on this node.
    pub(crate) async fn timed_out(&self, clock: Clock) {
        let (began, mut states) = (clock.now(), self.0.subscribe());
        loop {
            let wait = states.borrow_and_update().wait(began, clock.now());
            let due = async {
                match wait {
                    Some(Duration::ZERO) => {}
                    Some(wait) => Box::pin(sleep(wait)).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                Ok(()) = states.changed() => {}
                () = due => return,
            }
        }
    }
}

impl State {
    /// How much longer a read waits. In total it waits as long as it had run before the stall, so that a short stall
    /// does not restart a long query.
    fn wait(self, began: Moment, now: Moment) -> Option<Duration> {
        let since = self.since.filter(|_| self.is_confirmed)?;
        Some(since.since(began).saturating_sub(now.since(since)))
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_read_waits_as_long_as_it_had_run_before_the_silence() {
        let at = |seconds: u64| Moment::from_micros(seconds * 1_000_000);
        let mut state = State {
            since: Some(at(100)),
            is_confirmed: false,
        };
        assert_eq!(state.wait(at(100), at(200)), None);
        state.is_confirmed = true;
        assert_eq!(state.wait(at(40), at(101)), Some(Duration::from_secs(59)));
        for began in [99, 100, 101] {
            assert_eq!(state.wait(at(began), at(101)), Some(Duration::ZERO));
        }
    }

    #[tokio::test]
    async fn an_answer_ends_the_silence_and_a_repeated_request_does_not() {
        let (silence, first) = (StallDetector::default(), Clock.now());
        let mut read = pin!(silence.timed_out(Clock));
        silence.requested(first);
        assert!(read.as_mut().now_or_never().is_none());
        assert_eq!(silence.requested(first.after(Duration::from_secs(2))), first);
        silence.confirm();
        silence.answered();
        assert!(read.as_mut().now_or_never().is_none());
        silence.requested(Clock.now());
        silence.confirm();
        read.await;
    }
}
