//! Judges a round by comparing the ledger with the polled status and process liveness.

use std::fmt;
use std::time::Duration;

use quorate_model::Moment;
use serde::Serialize;

use super::ledger::Account;
use super::timeline::Target;

/// Longest pause of writes while two nodes and two supervisors live.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Longest time that the status and a client may see different things.
const DISAGREEMENT_MAX: Duration = Duration::from_secs(2);
/// A client that waits this long does not call the tier writable.
const FLOWING: Duration = Duration::from_millis(500);
/// A forecast of how long a node must still apply is the time for which it has applied already: half of all transactions take longer. One
/// in ten takes more than nine times as long again (Gott, 1993), and only then was the forecast wrong.
const FORECAST_SPREAD: u32 = 9;
/// A forecast counts if it was given at most this long before the writes stopped.
const FORECAST_AGE: Duration = Duration::from_secs(2);

/// Whether the status calls the tier writable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Reported {
    /// An open epoch and no alarm.
    Writable,
    /// No open epoch.
    Closed,
    /// No answer, or an open epoch with an alarm.
    Nothing,
}

/// One poll of the status and the processes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Poll {
    /// When the status was requested.
    pub(super) requested: Moment,
    /// When it answered.
    pub(super) answered: Moment,
    /// The reported state.
    pub(super) state: Reported,
    /// How long the best candidate had to apply, by its forecast.
    pub(super) apply: Duration,
    /// Nodes alive.
    pub(super) nodes: usize,
    /// Supervisors alive.
    pub(super) supervisors: usize,
}

/// Something that must not be.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Finding {
    /// Acknowledged and not there.
    Lost(Vec<u64>),
    /// Acknowledged by this engine, perhaps in an earlier round, and missing or corrupt.
    LostIn(Target, Vec<u64>),
    /// There and never sent.
    Phantom(Vec<u64>),
    /// The lab did not recover automatically in time; the text names the unhealthy components.
    NeedsPerson(String),
    /// The ledger could not be compared.
    NotCompared(String),
    /// A fault could not be made, or a part of the round that must succeed did not.
    Failed(String),
    /// Acknowledged, and a later read of the same session did not find it.
    Unread(Vec<u64>),
    /// Writes stood still while two nodes and two supervisors lived.
    LongPause {
        /// How long, in milliseconds.
        ms: u128,
        /// The next primary's apply time, as previously forecast, in milliseconds.
        forecast_ms: u128,
    },
    /// The status contradicted a client's experience for this long, in milliseconds.
    StatusDisagrees(&'static str, u128),
}

impl Finding {
    /// Whether this finding fails the run. Others are only reported and counted.
    #[must_use]
    pub const fn is_grave(&self) -> bool {
        match self {
            Self::Lost(_)
            | Self::LostIn(..)
            | Self::Phantom(_)
            | Self::NeedsPerson(_)
            | Self::NotCompared(_)
            | Self::Failed(_) => true,
            Self::Unread(_) | Self::LongPause { .. } | Self::StatusDisagrees(..) => false,
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lost(ids) => write!(
                f,
                "{} ACKNOWLEDGED WRITES LOST, the first is {:?}",
                ids.len(),
                ids.first()
            ),
            Self::LostIn(target, ids) => write!(f, "{target}: {}", Self::Lost(ids.clone())),
            Self::Phantom(ids) => write!(
                f,
                "{} rows that no client sent, the first is {:?}",
                ids.len(),
                ids.first()
            ),
            Self::NeedsPerson(why) => write!(f, "NEEDS A PERSON: {why}"),
            Self::NotCompared(why) => write!(f, "the ledger could not be compared: {why}"),
            Self::Failed(why) => write!(f, "could not go on: {why}"),
            Self::Unread(ids) => write!(f, "{} reads did not find what their session had written", ids.len()),
            Self::LongPause { ms, forecast_ms } => write!(
                f,
                "writes paused {ms} ms with two nodes and two supervisors alive; the forecast had named {forecast_ms} ms"
            ),
            Self::StatusDisagrees(what, ms) => write!(f, "{what} for {ms} ms"),
        }
    }
}

/// What a round showed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// The longest pause of writes while two nodes and two supervisors lived.
    pub pause: Duration,
    /// The next primary's apply time, as forecast before that pause.
    pub forecast: Duration,
    /// What must not be.
    pub findings: Vec<Finding>,
}

type Span = (Moment, Moment);

/// Compares.
pub(super) fn judge(account: &Account, polls: &[Poll]) -> Verdict {
    let mut findings = Vec::new();
    let mut note = |ids: &[u64], finding: fn(Vec<u64>) -> Finding| {
        if !ids.is_empty() {
            findings.push(finding(ids.to_vec()));
        }
    };
    note(&account.lost, Finding::Lost);
    note(&account.phantoms, Finding::Phantom);
    note(&account.unread, Finding::Unread);
    findings.extend(account.unknown.clone().map(Finding::NotCompared));

    let few = too_few(polls);
    let pauses = account
        .silences
        .iter()
        .map(|silence| (longest_outside(*silence, &few), silence.0));
    let (pause, since) = pauses.max().unwrap_or_default();
    let forecast = forecast(polls, since);
    if pause > PAUSE_MAX + forecast * FORECAST_SPREAD {
        findings.push(Finding::LongPause {
            ms: pause.as_millis(),
            forecast_ms: forecast.as_millis(),
        });
    }
    findings.extend(disagreements(&account.silences, polls));
    Verdict {
        pause,
        forecast,
        findings,
    }
}

/// The spans with fewer than two live nodes or two live supervisors, each from a poll that shows this until the next
/// poll.
fn too_few(polls: &[Poll]) -> Vec<Span> {
    let ends = polls
        .iter()
        .skip(1)
        .map(|poll| poll.requested)
        .chain([Moment::from_micros(u64::MAX)]);
    let spans = polls.iter().zip(ends);
    spans
        .filter(|(poll, _)| poll.nodes < 2 || poll.supervisors < 2)
        .map(|(poll, end)| (poll.requested, end))
        .collect()
}

/// The longest piece of `whole` that is in none of `holes`, which are in order.
fn longest_outside(whole: Span, holes: &[Span]) -> Duration {
    let mut longest = Duration::ZERO;
    let mut from = whole.0;
    for hole in holes {
        longest = longest.max(hole.0.min(whole.1).since(from));
        from = from.max(hole.1);
    }
    longest.max(whole.1.since(from))
}

/// The next primary's apply time, as forecast shortly before `since`.
fn forecast(polls: &[Poll], since: Moment) -> Duration {
    let before = polls
        .iter()
        .filter(|poll| poll.answered <= since && since.since(poll.answered) <= FORECAST_AGE);
    before.map(|poll| poll.apply).max().unwrap_or_default()
}

fn disagreements(silences: &[Span], polls: &[Poll]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let waits: Vec<Span> = silences
        .iter()
        .copied()
        .filter(|(from, to)| to.since(*from) >= FLOWING)
        .collect();
    let spans_of = |state| spans(polls, state);
    let blind = spans_of(Reported::Writable)
        .iter()
        .flat_map(|reported| waits.iter().map(|wait| overlap(*reported, *wait)))
        .max();
    if let Some(longest) = blind.filter(|longest| *longest > DISAGREEMENT_MAX) {
        findings.push(Finding::StatusDisagrees(
            "status called the tier writable while a client could not write",
            longest.as_millis(),
        ));
    }
    let mut ordered = waits;
    ordered.sort_unstable();
    let late = spans_of(Reported::Closed)
        .iter()
        .map(|reported| longest_outside(*reported, &ordered))
        .max();
    if let Some(longest) = late.filter(|longest| *longest > DISAGREEMENT_MAX) {
        findings.push(Finding::StatusDisagrees(
            "status called the tier closed while a client wrote",
            longest.as_millis(),
        ));
    }
    findings
}

/// The spans in which every poll reported `state`: from the first poll's response to the last poll's request.
fn spans(polls: &[Poll], state: Reported) -> Vec<Span> {
    polls
        .chunk_by(|one, next| one.state == next.state)
        .filter_map(|same| Some((same.first()?, same.last()?)))
        .filter(|(first, _)| first.state == state)
        .map(|(first, last)| (first.answered, last.requested))
        .collect()
}

fn overlap(one: Span, other: Span) -> Duration {
    one.1.min(other.1).since(one.0.max(other.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Moment {
        Moment::from_micros(millis * 1000)
    }

    fn account(silences: &[(u64, u64)]) -> Account {
        Account {
            acknowledged: 10,
            silences: silences.iter().map(|(from, to)| (at(*from), at(*to))).collect(),
            ..Account::default()
        }
    }

    /// One poll every 250 ms for 20 s.
    fn polls(each: impl Fn(u64) -> (Reported, usize)) -> Vec<Poll> {
        let poll = |millis| {
            let (state, nodes) = each(millis);
            Poll {
                requested: at(millis),
                answered: at(millis + 20),
                state,
                apply: Duration::ZERO,
                nodes,
                supervisors: 3,
            }
        };
        (0..80).map(|nth| poll(nth * 250)).collect()
    }

    #[test]
    fn data_loss_is_severe_and_a_quiet_round_is_clean() {
        let calm = polls(|_| (Reported::Writable, 3));
        assert_eq!(judge(&account(&[(1000, 1100)]), &calm).findings, []);
        let lossy = Account {
            lost: vec![7],
            ..account(&[])
        };
        let findings = judge(&lossy, &calm).findings;
        assert_eq!(findings, [Finding::Lost(vec![7])]);
        assert!(findings[0].is_grave());
    }

    #[test]
    fn a_pause_counts_only_while_two_nodes_live() {
        let silent = account(&[(2000, 12_000)]);
        let closed = |millis| (2_250..12_000).contains(&millis);
        let state = |millis| {
            if closed(millis) {
                Reported::Closed
            } else {
                Reported::Writable
            }
        };
        let alive = judge(&silent, &polls(|millis| (state(millis), 2)));
        assert_eq!(
            alive.findings,
            [Finding::LongPause {
                ms: 10_000,
                forecast_ms: 0
            }]
        );
        let dead = |millis| if (3_000..9_000).contains(&millis) { 1 } else { 2 };
        let verdict = judge(&silent, &polls(|millis| (state(millis), dead(millis))));
        assert_eq!((verdict.pause, verdict.findings), (Duration::from_secs(3), vec![]));
    }

    #[test]
    fn an_outage_within_the_forecast_time_is_accepted() {
        let closed = |millis| (2_250..12_000).contains(&millis);
        let state = |millis| {
            if closed(millis) {
                Reported::Closed
            } else {
                Reported::Writable
            }
        };
        let mut with_forecast = polls(|millis| (state(millis), 3));
        for poll in &mut with_forecast {
            poll.apply = Duration::from_secs(6);
        }
        assert_eq!(judge(&account(&[(2000, 12_000)]), &with_forecast).findings, []);
    }

    #[test]
    fn a_status_that_contradicts_the_clients_is_found() {
        let blind = judge(&account(&[(2000, 6000)]), &polls(|_| (Reported::Writable, 3)));
        assert!(
            matches!(blind.findings[..], [Finding::StatusDisagrees(_, 4000)]),
            "{blind:?}"
        );
        let late = judge(&account(&[(1000, 1100)]), &polls(|_| (Reported::Closed, 3)));
        assert!(matches!(late.findings[..], [Finding::StatusDisagrees(..)]), "{late:?}");
        let silent = judge(&account(&[(2000, 6000)]), &polls(|_| (Reported::Nothing, 3)));
        assert_eq!(silent.findings, [], "a status without an answer contradicts no client");
    }
}
