//! Request deadlines on the cache port. A request that is not answered in time gets its fallback reply.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::Context;
use std::time::Duration;

use quorate_model::Moment;
use tokio::time::{Instant, Sleep, sleep_until};

use super::Session;
use crate::miss::Miss;
use crate::replies::Standing;
use crate::ticket::Place;

/// Bytes per microsecond that a slow server stores, including AOF and replication. Large requests get more time
/// accordingly.
const STORED_PER_US: u64 = 50;

/// The deadlines of a session's unanswered requests.
#[derive(Debug)]
pub(super) struct Patience {
    pub(super) wait: Duration,
    /// The timeout for [`Miss::Strict`] requests.
    pub(super) strict_wait: Duration,
    asked: VecDeque<Asked>,
    timer: Pin<Box<Sleep>>,
    /// When the timer fires, if it runs.
    deadline: Option<Moment>,
}

/// An unanswered request.
#[derive(Debug)]
struct Asked {
    number: u64,
    until: Moment,
    miss: Miss,
    /// Its destination, if it has a single one.
    place: Option<Place>,
}

impl Patience {
    pub(super) fn new(wait: Duration) -> Self {
        Self {
            wait,
            strict_wait: wait,
            asked: VecDeque::new(),
            timer: Box::pin(sleep_until(Instant::now())),
            deadline: None,
        }
    }

    /// Starts the deadline of a request that was sent.
    pub(super) fn asked(&mut self, number: u64, now: Moment, miss: Miss, place: Option<Place>, bytes: usize) {
        let storing = Duration::from_micros(u64::try_from(bytes).unwrap_or_default() / STORED_PER_US);
        let wait = if miss == Miss::Strict {
            self.strict_wait
        } else {
            self.wait
        };
        let until = now.after(wait + storing);
        self.asked.push_back(Asked {
            number,
            until,
            miss,
            place,
        });
    }
}

impl Session {
    /// Gives the fallback reply to requests whose deadline has passed.
    pub(super) fn lose_patience(&mut self, standing: Standing, cx: &mut Context<'_>) {
        let Some(patience) = &mut self.patience else { return };
        while let Some(first) = patience.asked.front()
            && first.number < standing.next
        {
            patience.asked.pop_front();
        }
        loop {
            let Some(first) = patience.asked.front_mut() else {
                patience.deadline = None;
                return;
            };
            let now = self.hub.clock.now();
            // Extend the deadline while the connection is active, for example with a large value.
            let moved = first
                .place
                .as_ref()
                .map(|place| self.hub.moved(place))
                .unwrap_or_default();
            if now >= first.until && now.since(moved) < patience.wait {
                first.until = moved.after(patience.wait);
            }
            let (number, until, miss) = (first.number, first.until, first.miss);
            if now < until {
                if patience.deadline.is_none_or(|deadline| until < deadline) {
                    patience.deadline = Some(until);
                    patience.timer.as_mut().reset(Instant::now() + now.until(until));
                }
                if patience.timer.as_mut().poll(cx).is_pending() {
                    return;
                }
                // The timer was set for an earlier request, which has been answered.
                patience.deadline = None;
                continue;
            }
            if let Some(place) = patience.asked.pop_front().and_then(|asked| asked.place) {
                self.hub.miss(&place);
            }
            self.hub.have_nothing(&self.replies, number, miss.after_timeout());
        }
    }
}
