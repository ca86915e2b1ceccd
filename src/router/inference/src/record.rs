//! The recent outcomes of one model on one pod, and its ejection. No IO and no clock.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_api::inference::{Fault, Outcomes};
use quorate_model::Moment;

use crate::table::TICK;

/// The calls of like traffic that a pod is judged by.
const RECENT_MAX: usize = 64;
/// This many failures in a row put a pod in doubt, and this many successes end the doubt.
const DOUBT_FAILURES: u32 = 2;
const DOUBT_SUCCESSES: u32 = 8;
/// A higher error rate must last this long. With many calls a second, chance produces short streaks.
const WORSE_TICKS: u32 = 4;
/// This many successes in a row end an ejection.
const PROOF_SUCCESSES: u32 = 3;
/// The pause between the calls of the trickle doubles within these bounds while they fail.
const TRICKLE_MIN: Duration = Duration::from_secs(1);
const TRICKLE_MAX: Duration = Duration::from_secs(8);
/// An ejection ends when no call has confirmed it for this long.
const EJECTION_MAX: Duration = Duration::from_mins(5);
/// How long the longest call is remembered.
const LONGEST_FOR: Duration = Duration::from_mins(10);

/// One version of a model on one pod.
#[derive(Debug, Default)]
pub(crate) struct Record {
    pub(crate) version: u64,
    /// Its last calls have failed, so calls are assigned by chance to get like traffic.
    pub(crate) is_doubted: bool,
    /// The end of the first of the calls that have failed in a row.
    pub(crate) failing_since: Option<Moment>,
    pub(crate) stall: Option<Stall>,
    /// When it last answered a call or ran a batch.
    pub(crate) progress_at: Option<Moment>,
    ejection: Option<Ejection>,
    recent: VecDeque<Outcomes>,
    /// The sequences and connections whose failure was counted.
    blamed: VecDeque<u128>,
    failures: u32,
    successes: u32,
    worse_ticks: u32,
    longest: Option<(Duration, Moment)>,
}

/// A time in which calls wait and the model makes no progress.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stall {
    pub(crate) since: Moment,
    /// The ticks at which a call was waiting. Callers with deadlines come and go.
    pub(crate) ticks: u32,
    /// The calls that have begun and ended at other pods meanwhile.
    pub(crate) peers: Outcomes,
}

#[derive(Debug, Clone, Copy)]
struct Ejection {
    fault: Fault,
    confirmed_at: Moment,
    pause: Duration,
    /// When the next call of the trickle is due; `None` once it is.
    next_call: Option<Moment>,
}

impl Stall {
    pub(crate) fn duration(self) -> Duration {
        TICK.saturating_mul(self.ticks)
    }
}

impl Record {
    pub(crate) fn new(version: u64) -> Self {
        Self {
            version,
            ..Self::default()
        }
    }

    pub(crate) fn ejected(&self) -> Option<Fault> {
        self.ejection.map(|it| it.fault)
    }

    /// Whether it is ejected, and should get the next call to prove itself.
    pub(crate) fn wants_call(&self) -> bool {
        self.ejection.is_some_and(|it| it.next_call.is_none())
    }

    pub(crate) fn called(&mut self, now: Moment) {
        if let Some(ejection) = self.ejection.as_mut().filter(|it| it.next_call.is_none()) {
            ejection.next_call = Some(now.after(ejection.pause));
            ejection.pause = TRICKLE_MAX.min(ejection.pause * 2);
        }
    }

    pub(crate) const fn progressed(&mut self, now: Moment) {
        (self.stall, self.progress_at) = (None, Some(now));
    }

    pub(crate) fn recent(&self) -> Outcomes {
        let mut sum = Outcomes::default();
        self.recent.iter().for_each(|call| sum.add(*call));
        sum
    }

    /// The longest successful call of the last minutes.
    pub(crate) fn longest(&self) -> Duration {
        self.longest.map(|(duration, _)| duration).unwrap_or_default()
    }

    pub(crate) fn passed(&mut self, duration: Duration, is_alike: bool, now: Moment) {
        if duration >= self.longest() {
            self.longest = Some((duration, now));
        }
        (self.failures, self.failing_since) = (0, None);
        self.successes = self.successes.saturating_add(1);
        self.is_doubted &= self.successes < DOUBT_SUCCESSES;
        if is_alike {
            self.push(Outcomes::success(duration));
        }
        match &mut self.ejection {
            Some(_) if self.successes >= PROOF_SUCCESSES => self.readmit(),
            Some(ejection) => (ejection.next_call, ejection.pause) = (None, TRICKLE_MIN),
            None => {}
        }
    }

    /// Returns whether the pod has just come into doubt.
    pub(crate) fn failed(&mut self, is_alike: bool, is_proven: bool, now: Moment) -> bool {
        self.failing_since.get_or_insert(now);
        (self.successes, self.failures) = (0, self.failures.saturating_add(1));
        if let Some(ejection) = &mut self.ejection {
            ejection.confirmed_at = now;
            return false;
        }
        let is_new = !self.is_doubted && self.failures >= DOUBT_FAILURES;
        if is_new {
            self.is_doubted = true;
            self.recent.clear();
            (1..DOUBT_FAILURES).for_each(|_| self.push(Outcomes::failure(false)));
        }
        if is_alike || is_new {
            self.push(Outcomes::failure(is_proven));
        }
        is_new
    }

    /// Whether this is the first failure of a sequence or connection that is tied to the pod.
    pub(crate) fn blame(&mut self, pin: u128) -> bool {
        let is_first = !self.blamed.contains(&pin);
        if is_first {
            self.blamed.truncate(RECENT_MAX - 1);
            self.blamed.push_front(pin);
        }
        is_first
    }

    /// Forgets the calls from before a peer came into doubt.
    pub(crate) fn begin_comparison(&mut self) {
        if !self.is_doubted {
            self.recent.clear();
        }
    }

    /// Advances by one tick, given the comparison with its peers. Returns the fault if the pod has just been ejected.
    pub(crate) fn tick(&mut self, fault: Option<Fault>, now: Moment) -> Option<Fault> {
        self.longest.take_if(|(_, at)| now.since(*at) >= LONGEST_FOR);
        if let Some(ejection) = &mut self.ejection {
            ejection.next_call.take_if(|at| *at <= now);
            if fault == Some(Fault::Latency) {
                (ejection.confirmed_at, self.successes) = (now, 0);
            } else if now.since(ejection.confirmed_at) >= EJECTION_MAX {
                self.readmit();
            }
            return None;
        }
        self.worse_ticks = fault.map_or(0, |_| self.worse_ticks + 1);
        let fault = fault.filter(|fault| *fault == Fault::Latency || self.worse_ticks >= WORSE_TICKS)?;
        (self.is_doubted, self.successes, self.worse_ticks) = (false, 0, 0);
        self.ejection = Some(Ejection {
            fault,
            confirmed_at: now,
            pause: TRICKLE_MIN,
            next_call: Some(now.after(TRICKLE_MIN)),
        });
        Some(fault)
    }

    pub(crate) fn readmit(&mut self) {
        if self.ejection.take().is_some() {
            self.recent.clear();
            (self.failures, self.stall) = (0, None);
        }
    }

    fn push(&mut self, call: Outcomes) {
        self.recent.truncate(RECENT_MAX - 1);
        self.recent.push_front(call);
    }
}
