//! Compares what the clients got with what the status said and with what the site kept. Pure.

use std::ops::Range;
use std::time::Duration;

use quorate_model::Moment;

/// The status must report an outage that lasts longer.
pub(super) const REPORTED_AFTER: Duration = Duration::from_secs(5);
/// A write that takes this long is part of an outage, like one that fails.
const SLOW_WRITE: Duration = Duration::from_secs(1);
/// Bad writes belong to one outage if less than this lies between them.
const SAME_OUTAGE: Duration = Duration::from_millis(500);
/// The status may name the host this long after the outage has ended.
const NAMED_WITHIN: Duration = Duration::from_secs(2);
/// The report on availability may be wrong by this, or by a fifth.
const REPORT_ERROR_MAX: Duration = Duration::from_secs(2);
/// Redis promotes no replica that lags by more, so its asynchronous tail is no longer.
const REDIS_TAIL: Duration = Duration::from_secs(3);

/// One write.
#[derive(Debug, Clone)]
pub(super) struct Attempt {
    pub(super) begun: Moment,
    pub(super) ended: Moment,
    pub(super) error: Option<String>,
}

/// One answer of `quorate status`. No answer counts as not healthy.
#[derive(Debug, Clone)]
pub(super) struct Poll {
    pub(super) requested: Moment,
    pub(super) answered: Moment,
    pub(super) is_healthy: bool,
    /// The reasons that it gives for its state.
    pub(super) causes: String,
}

impl Poll {
    pub(super) fn blames(&self, names: &[String]) -> bool {
        !self.is_healthy && names.iter().any(|name| self.causes.contains(name))
    }
}

/// How the status misreported an outage.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Misreport {
    /// It was healthy this long after the outage began.
    Healthy(Duration),
    /// It named none of the hosts with the fault.
    WrongHost,
}

/// The times in which one writer's attempts failed or were slow.
pub(super) fn outages(attempts: &[Attempt]) -> Vec<Range<Moment>> {
    let mut outages: Vec<Range<Moment>> = Vec::new();
    for bad in attempts
        .iter()
        .filter(|it| it.error.is_some() || it.ended.since(it.begun) >= SLOW_WRITE)
    {
        match outages.last_mut() {
            Some(last) if bad.begun.since(last.end) < SAME_OUTAGE => last.end = bad.ended,
            _ => outages.push(bad.begun..bad.ended),
        }
    }
    outages
}

/// Checks the status during an outage. `names` are the names and addresses of the hosts that caused it.
pub(super) fn misreport(outage: &Range<Moment>, polls: &[Poll], names: &[String]) -> Option<Misreport> {
    if outage.end.since(outage.start) <= REPORTED_AFTER {
        return None;
    }
    let is_late = |poll: &Poll| poll.requested.since(outage.start) > REPORTED_AFTER && poll.answered < outage.end;
    if let Some(poll) = polls.iter().find(|poll| poll.is_healthy && is_late(poll)) {
        return Some(Misreport::Healthy(poll.requested.since(outage.start)));
    }
    let is_named = polls
        .iter()
        .filter(|poll| poll.answered > outage.start)
        .filter(|poll| poll.requested.since(outage.end) < NAMED_WITHIN)
        .any(|poll| poll.blames(names));
    (!is_named).then_some(Misreport::WrongHost)
}

/// Compares the outages that clients have `seen` with those `listed` in the report. Those that overlap or nearly touch are
/// one incident. Returns the start of each incident whose two lengths differ by over 2 s and 20 %, with these lengths.
pub(super) fn report_errors(seen: &[Range<Moment>], listed: &[Range<Moment>]) -> Vec<(Moment, Duration, Duration)> {
    let incidents = union(seen.iter().chain(listed).collect(), REPORT_ERROR_MAX);
    let lengths = incidents.into_iter().map(|incident| {
        let length = |all: &[Range<Moment>]| -> Duration {
            let within = all.iter().filter(|it| incident.contains(&it.start));
            union(within.collect(), Duration::ZERO)
                .iter()
                .map(|it| it.end.since(it.start))
                .sum()
        };
        (incident.start, length(seen), length(listed))
    });
    let is_wrong =
        |(_, seen, listed): &(Moment, Duration, Duration)| seen.abs_diff(*listed) > REPORT_ERROR_MAX.max(*seen / 5);
    lengths.filter(is_wrong).collect()
}

/// Joins the ranges that are at most `gap` apart.
fn union(mut ranges: Vec<&Range<Moment>>, gap: Duration) -> Vec<Range<Moment>> {
    let mut joined: Vec<Range<Moment>> = Vec::new();
    ranges.sort_by_key(|it| it.start);
    for range in ranges {
        match joined.last_mut() {
            Some(last) if range.start.since(last.end) <= gap => last.end = last.end.max(range.end),
            _ => joined.push(range.clone()),
        }
    }
    joined
}

/// Whether the `missing` attempts, by index, are what asynchronous replication can lose: at most `failovers` runs of
/// consecutive acknowledged writes, each no longer than the tail.
pub(super) fn is_redis_tail(attempts: &[Attempt], missing: &[usize], failovers: usize) -> bool {
    let are_consecutive = |a: &usize, b: &usize| attempts[a + 1..*b].iter().all(|it| it.error.is_some());
    let is_short = |run: &[usize]| attempts[run[run.len() - 1]].ended.since(attempts[run[0]].ended) <= REDIS_TAIL;
    missing.chunk_by(are_consecutive).count() <= failovers && missing.chunk_by(are_consecutive).all(is_short)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Moment {
        Moment::from_micros(ms * 1000)
    }

    fn attempt(begun: u64, ended: u64, has_failed: bool) -> Attempt {
        Attempt {
            begun: at(begun),
            ended: at(ended),
            error: has_failed.then(String::new),
        }
    }

    fn poll(ms: u64, causes: &str) -> Poll {
        Poll {
            requested: at(ms),
            answered: at(ms + 10),
            is_healthy: causes.is_empty(),
            causes: causes.to_owned(),
        }
    }

    #[test]
    fn a_success_among_failures_does_not_end_an_outage() {
        let attempts = [
            attempt(0, 10, false),
            attempt(100, 3000, false),
            attempt(3100, 3110, false),
            attempt(3200, 3210, true),
            attempt(9000, 9010, true),
        ];
        assert_eq!(outages(&attempts), [at(100)..at(3210), at(9000)..at(9010)]);
    }

    #[test]
    fn a_long_outage_must_be_reported_throughout_and_with_its_host() {
        let (outage, names) = (at(1000)..at(9000), ["db2".to_owned()]);
        let check = |polls: &[Poll]| misreport(&outage, polls, &names);
        assert_eq!(
            check(&[poll(2000, ""), poll(7000, "db2 is down"), poll(9500, "")]),
            None
        );
        let late = Misreport::Healthy(Duration::from_secs(7));
        assert_eq!(check(&[poll(7000, "db2 is down"), poll(8000, "")]), Some(late));
        let elsewhere = [poll(500, "db2"), poll(7000, "db1 is down"), poll(12_000, "db2")];
        assert_eq!(check(&elsewhere), Some(Misreport::WrongHost));
        assert_eq!(misreport(&(at(1000)..at(5000)), &[poll(4000, "")], &names), None);
    }

    #[test]
    fn the_report_may_neither_miss_an_outage_nor_invent_one() {
        let seen = [at(0)..at(20_000), at(1000)..at(9000), at(40_000)..at(43_000)];
        assert_eq!(report_errors(&seen, &[at(500)..at(17_000), at(41_000)..at(42_500)]), []);
        let errors = report_errors(&seen, &[at(0)..at(15_000), at(60_000)..at(62_500)]);
        assert_eq!(
            Vec::from_iter(errors.iter().map(|it| it.0)),
            [at(0), at(40_000), at(60_000)]
        );
    }

    #[test]
    fn only_short_runs_are_a_tail() {
        let attempts = Vec::from_iter((0..10).map(|n| attempt(n * 1000, n * 1000 + 10, n == 3)));
        assert!(is_redis_tail(&attempts, &[], 0));
        assert!(is_redis_tail(&attempts, &[1, 2, 4], 1));
        assert!(!is_redis_tail(&attempts, &[1, 2, 4, 5], 2));
        assert!(!is_redis_tail(&attempts, &[1, 7], 1));
    }
}
