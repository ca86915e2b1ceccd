//! Wall-clock time, which labels backups and restore points.
//!
//! One machine's clock can be wrong by hours. The worker therefore uses the *tier's time*: the time on which most hosts
//! agree, as the supervisors report it.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use jiff::Timestamp;
use quorate_api::clock::Clock;
use quorate_model::{Moment, UnixMillis};

/// Two clocks that differ by no more than this agree.
const AGREEMENT_MS: u64 = 500;

/// A process has one wall clock, so it also has one correction of it.
static VOTES: Mutex<Votes> = Mutex::new(Votes::new());

/// Each supervisor's time minus this machine's monotonic clock, in milliseconds.
#[derive(Debug)]
pub(crate) struct Votes {
    last: BTreeMap<usize, i64>,
    /// Those that the next reading has confirmed. The readings that reach a process after a pause differ from each other.
    confirmed: BTreeMap<usize, i64>,
}

impl Votes {
    pub(crate) const fn new() -> Self {
        Self {
            last: BTreeMap::new(),
            confirmed: BTreeMap::new(),
        }
    }

    pub(crate) fn add(&mut self, supervisor: usize, time: UnixMillis, now: Moment) {
        let vote = difference(time, UnixMillis(now.as_micros() / 1000));
        let last = self.last.insert(supervisor, vote);
        if last.is_some_and(|last| last.abs_diff(vote) <= AGREEMENT_MS) {
            self.confirmed.insert(supervisor, vote);
        }
    }

    /// The median of the votes, unless this machine's clock, `own`, agrees with it. That clock also breaks a tie.
    pub(crate) fn time(&self, own: UnixMillis, now: Moment) -> UnixMillis {
        let at = |vote: &i64| (now.as_micros() / 1000).saturating_add_signed(*vote);
        let mut times = Vec::from_iter(self.confirmed.values().map(at));
        if times.len() % 2 == 0 {
            times.push(own.0);
        }
        times.sort_unstable();
        let median = times.get(times.len() / 2).copied();
        median
            .filter(|it| it.abs_diff(own.0) > AGREEMENT_MS)
            .map_or(own, UnixMillis)
    }
}

fn votes() -> MutexGuard<'static, Votes> {
    VOTES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Takes the time that a supervisor has just sent.
pub(crate) fn receive(supervisor: usize, time: UnixMillis) {
    votes().add(supervisor, time, Clock.now());
}

/// The tier's time, or this machine's if no supervisor has reported it.
pub fn now() -> UnixMillis {
    votes().time(Clock.unix(), Clock.now())
}

/// How many milliseconds `time` is after `other`.
pub(crate) fn difference(time: UnixMillis, other: UnixMillis) -> i64 {
    let signed = |time: UnixMillis| i64::try_from(time.0).unwrap_or(i64::MAX);
    signed(time) - signed(other)
}

/// Formats a time as RFC 3339 in UTC.
pub fn rfc3339(time: UnixMillis) -> String {
    timestamp(time).to_string()
}

pub(crate) fn timestamp(time: UnixMillis) -> Timestamp {
    Timestamp::from_millisecond(i64::try_from(time.0).unwrap_or(i64::MAX)).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readings_that_waited_during_a_pause_do_not_count() {
        let (mut votes, at) = (Votes::new(), |seconds: u64| Moment::from_micros(seconds * 1_000_000));
        for second in 1..60 {
            votes.add(
                0,
                UnixMillis((1000 + second) * 1000),
                at(if second < 3 { second } else { 100 }),
            );
        }
        assert_eq!(votes.time(UnixMillis(7), at(100)), UnixMillis(1_100_000));
        assert_eq!(votes.time(UnixMillis(1_100_300), at(100)), UnixMillis(1_100_300));
    }
}
