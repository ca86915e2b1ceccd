//! A cache that does not answer soon has nothing.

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

/// Bytes that a server stores in a microsecond, log and replica included, if it is slow.
const STORED_PER_US: u64 = 50;

/// What was asked, and until when an answer is worth something.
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

/// A request that is not answered.
#[derive(Debug)]
struct Asked {
    number: u64,
    until: Moment,
    miss: Miss,
    /// Where its answer comes from, if that is one place.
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

    /// A request was sent.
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
    /// Answers what nobody has answered in time.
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
            // A large value is on its way.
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
                // For an earlier request that was answered.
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
