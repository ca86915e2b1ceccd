//! The verdicts on each service, day by day, in bounded space.
//!
//! Invariant: adding a span never lowers the verdict on any instant, so all supervisors converge.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_api::records::{Cause, Day, Span, Verdict};
use quorate_api::rest::Service;

const DAY_MS: u64 = 86_400_000;
/// Thirteen months, and a reserve for days that a wrong clock has added.
const DAYS_MAX: usize = 440;
/// The spans of one service in one day. Beyond that, the shortest neighbours become one outage.
pub(super) const SPANS_MAX: usize = 256;

/// The days by their number since 1970.
#[derive(Debug, Default)]
pub(crate) struct Timeline {
    days: BTreeMap<u64, Day>,
    /// The days that have changed or were dropped since the last call of [`Timeline::take_changes`].
    changed: BTreeSet<u64>,
}

impl Timeline {
    pub(super) fn add(&mut self, service: Service, time: Range<u64>, verdict: &Verdict) {
        for number in time.start / DAY_MS..time.end.div_ceil(DAY_MS) {
            let (from, to, verdict) = (time.start, time.end, verdict.clone());
            self.merge(number, [(service, vec![Span { from, to, verdict }])].into());
        }
    }

    /// Adds a day from another supervisor or from the disk.
    pub(crate) fn merge(&mut self, number: u64, day: Day) {
        let start = number.saturating_mul(DAY_MS);
        for (service, mut added) in day {
            added.truncate(SPANS_MAX);
            for span in &mut added {
                (span.from, span.to) = (span.from.max(start), span.to.min(start.saturating_add(DAY_MS)));
            }
            added.retain(|span| span.from < span.to);
            if added.is_empty() {
                continue;
            }
            let known = self.days.entry(number).or_default().entry(service).or_default();
            if *known != added {
                let merged = bounded(strongest(known, &added));
                self.changed.extend((*known != merged).then_some(number));
                *known = merged;
            }
        }
        while self.days.len() > DAYS_MAX {
            self.changed.extend(self.days.pop_first().map(|(number, _)| number));
        }
    }

    /// The changed days; none for one that was dropped.
    pub(crate) fn take_changes(&mut self) -> Vec<(u64, Option<Day>)> {
        let numbers = std::mem::take(&mut self.changed).into_iter();
        numbers
            .map(|number| (number, self.days.get(&number).cloned()))
            .collect()
    }

    /// Makes the next [`Timeline::take_changes`] return a day again.
    pub(crate) fn mark_changed(&mut self, number: u64) {
        self.changed.insert(number);
    }

    /// The day of `now`, and the newest other day before `cursor`. Repeated calls cycle through all days.
    pub(crate) fn next_days(&self, now: u64, cursor: &mut u64) -> Vec<(u64, Day)> {
        let today = now / DAY_MS;
        let other = self.days.range(..*cursor).rfind(|(number, _)| **number != today);
        *cursor = other.map_or(u64::MAX, |(number, _)| *number);
        let days = self.days.get_key_value(&today).into_iter().chain(other);
        days.map(|(number, day)| (*number, day.clone())).collect()
    }

    /// A service's spans on the days that `time` touches, in order.
    pub(super) fn spans(&self, service: Service, time: Range<u64>) -> impl DoubleEndedIterator<Item = &Span> {
        let days = self.days.range(time.start / DAY_MS..=time.end.max(time.start) / DAY_MS);
        days.filter_map(move |(_, day)| day.get(&service)).flatten()
    }
}

/// The greatest verdict on each instant.
fn strongest(one: &[Span], other: &[Span]) -> Vec<Span> {
    let bounds = BTreeSet::from_iter(one.iter().chain(other).flat_map(|span| [span.from, span.to]));
    let mut merged: Vec<Span> = Vec::new();
    for (&from, &to) in bounds.iter().zip(bounds.iter().skip(1)) {
        let Some(verdict) = verdict_at(one, from).max(verdict_at(other, from)) else {
            continue;
        };
        match merged.last_mut() {
            Some(last) if last.to == from && last.verdict == *verdict => last.to = to,
            _ => merged.push(Span {
                from,
                to,
                verdict: verdict.clone(),
            }),
        }
    }
    merged
}

fn verdict_at(spans: &[Span], at: u64) -> Option<&Verdict> {
    let span = spans.get(spans.partition_point(|span| span.to <= at))?;
    (span.from <= at).then_some(&span.verdict)
}

fn bounded(mut spans: Vec<Span>) -> Vec<Span> {
    while spans.len() > SPANS_MAX {
        let Some(at) = (1..spans.len()).min_by_key(|at| spans[*at].to - spans[at - 1].from) else {
            break;
        };
        let second = spans.remove(at);
        let first = &mut spans[at - 1];
        let cause = cause(&first.verdict).max(cause(&second.verdict)).cloned();
        let cause = cause.unwrap_or_else(|| Cause {
            names_host: false,
            text: "many short interruptions".to_owned(),
        });
        (first.to, first.verdict) = (second.to, Verdict::Down(cause));
    }
    spans
}

pub(super) const fn cause(verdict: &Verdict) -> Option<&Cause> {
    match verdict {
        Verdict::Suspected(cause) | Verdict::Down(cause) => Some(cause),
        Verdict::Off | Verdict::Up => None,
    }
}
