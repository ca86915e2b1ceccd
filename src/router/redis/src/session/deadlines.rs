//! Request deadlines on the `redis.cache` listener. A request that is not answered in time gets its fallback reply,
//! such as a miss.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::Context;
use std::time::Duration;

use quorate_model::Moment;
use tokio::time::{Instant, Sleep, sleep_until};

use super::Session;
use crate::miss::Fallback;
use crate::replies::RequestWindow;
use crate::ticket::Destination;

/// Bytes per microsecond that a slow server stores, including AOF and replication. Large requests get more time
/// accordingly.
const STORED_PER_US: u64 = 50;

/// The deadlines of a session's unanswered requests.
#[derive(Debug)]
pub(super) struct Deadlines {
    pub(super) wait: Duration,
    /// The timeout for [`Fallback::Strict`] requests: conditional writes and invalidations, whose success is never
    /// simulated.
    pub(super) strict_wait: Duration,
    tracked: VecDeque<TimedRequest>,
    timer: Pin<Box<Sleep>>,
    /// When the timer fires, if it runs.
    deadline: Option<Moment>,
}

/// An unanswered request.
#[derive(Debug)]
struct TimedRequest {
    number: u64,
    until: Moment,
    fallback: Fallback,
    /// Its destination, if it has a single one.
    destination: Option<Destination>,
}

impl Deadlines {
    pub(super) fn new(wait: Duration) -> Self {
        Self {
            wait,
            strict_wait: wait,
            tracked: VecDeque::new(),
            timer: Box::pin(sleep_until(Instant::now())),
            deadline: None,
        }
    }

    /// Starts the deadline of a request that was sent.
    pub(super) fn tracked(
        &mut self,
        number: u64,
        now: Moment,
        fallback: Fallback,
        destination: Option<Destination>,
        bytes: usize,
    ) {
        let storage_time = Duration::from_micros(u64::try_from(bytes).unwrap_or_default() / STORED_PER_US);
        let wait = if fallback == Fallback::Strict {
            self.strict_wait
        } else {
            self.wait
        };
        let until = now.after(wait + storage_time);
        self.tracked.push_back(TimedRequest {
            number,
            until,
            fallback,
            destination,
        });
    }
}

impl Session {
    /// Gives the fallback reply to requests whose deadline has passed. `window.next` is the number of the first
    /// unanswered request.
    pub(super) fn expire_requests(&mut self, window: RequestWindow, cx: &mut Context<'_>) {
        let Some(deadlines) = &mut self.deadlines else { return };
        while let Some(first) = deadlines.tracked.front()
            && first.number < window.next
        {
            deadlines.tracked.pop_front();
        }
        loop {
            let Some(first) = deadlines.tracked.front_mut() else {
                deadlines.deadline = None;
                return;
            };
            let now = self.pool.clock.now();
            // Extend the deadline while the connection is active, for example with a large value.
            let last_activity = first
                .destination
                .as_ref()
                .map(|destination| self.pool.last_activity(destination))
                .unwrap_or_default();
            if now >= first.until && now.since(last_activity) < deadlines.wait {
                first.until = last_activity.after(deadlines.wait);
            }
            let (number, until, fallback) = (first.number, first.until, first.fallback);
            if now < until {
                if deadlines.deadline.is_none_or(|deadline| until < deadline) {
                    deadlines.deadline = Some(until);
                    deadlines.timer.as_mut().reset(Instant::now() + now.until(until));
                }
                if deadlines.timer.as_mut().poll(cx).is_pending() {
                    return;
                }
                // The timer was set for an earlier request, which has been answered.
                deadlines.deadline = None;
                continue;
            }
            if let Some(destination) = deadlines.tracked.pop_front().and_then(|tracked| tracked.destination) {
                self.pool.cache_miss(&destination);
            }
            self.pool
                .reply_with_fallback(&self.replies, number, fallback.after_timeout());
        }
    }
}
