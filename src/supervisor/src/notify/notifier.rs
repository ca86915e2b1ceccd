//! Decides when the operator gets a message. No IO.
//!
//! Inputs: each status, and what the operator was last told, which the supervisors share. Rule: only the leader sends,
//! apart from a supervisor that has no quorum. A change is sent once it has lasted for `HOLD`, so that the loss of a
//! host, with all its failovers, is one message.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_api::records::Announced;
use quorate_api::rest::{Health, StatusView};
use quorate_model::Moment;

use super::failovers::{Failover, Failovers};
use super::message::{Kind, Message};
use crate::site::down_hosts;

pub(super) const HOLD: Duration = Duration::from_secs(15);
/// A worse state is forgotten once it has not recurred for this long, so that a flapping host is reported.
const QUIET: Duration = Duration::from_secs(30);
/// A supervisor that was cut off has polled every server again after this time.
const VIEW_RENEWED_AFTER: Duration = Duration::from_secs(5);
const DAY_MS: u64 = 86_400_000;
/// A follower drops a failover after this time, if the leader has not sent it.
const PENDING_FOR: Duration = Duration::from_mins(2);
const PENDING_MAX: usize = 32;

/// One observation.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Input<'a> {
    /// The tier's id.
    pub(crate) site: &'a str,
    pub(crate) status: &'a StatusView,
    /// The MariaDB clusters whose current epoch did not begin with a switchover.
    pub(crate) unplanned: &'a BTreeSet<String>,
    pub(crate) now: Moment,
    pub(crate) unix_ms: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Notifier {
    failovers: Failovers,
    /// The failovers that the operator has not been told of, oldest first.
    pending: Vec<Failover>,
    /// The sequence number of the last announcement that this supervisor has seen.
    sequence: u64,
    /// For how long in total the state has been worse than the announced one, and when it last was.
    worse: Option<(Duration, Moment)>,
    /// Since when the state has not been worse.
    stable_since: Option<Moment>,
    better_since: Option<Moment>,
    no_quorum_since: Option<Moment>,
    has_sent_no_quorum: bool,
    quorum_regained_at: Option<Moment>,
}

impl Notifier {
    /// The message to send now, if any. `announced` is updated as if it had been delivered.
    pub(crate) fn observe(&mut self, input: &Input<'_>, announced: &mut Announced) -> Option<Message> {
        let Input { status, now, .. } = *input;
        let overview = status.overview.as_ref()?;
        if announced.sequence != self.sequence {
            // Another supervisor has sent what was pending here.
            self.pending.retain(|it| now.since(it.at) < HOLD / 2);
            self.sequence = announced.sequence;
        }
        self.pending
            .extend(self.failovers.observe(status, input.unplanned, now));
        let is_told = |it: &Failover| it.host.as_ref().is_some_and(|host| announced.down.contains(host));
        self.pending.retain(|it| now.since(it.at) < PENDING_FOR && !is_told(it));
        self.pending.truncate(PENDING_MAX);
        let hosts = status.site.iter().flat_map(|site| down_hosts(&site.hosts));
        let down = BTreeSet::from_iter(hosts.map(|it| it.name.clone()));
        self.track(overview.state, &down, announced, now);

        let (kind, summary) = if !status.has_quorum() || self.has_sent_no_quorum {
            self.about_quorum(status, now)?
        } else {
            self.no_quorum_since = None;
            if !status.from_leader {
                return None;
            }
            let before = announced.clone();
            let due = self.due(input, overview.state, down, announced);
            if due.is_some() || *announced != before {
                announced.sequence += 1;
                self.sequence = announced.sequence;
            }
            due?
        };
        let mut details = Vec::new();
        if kind == Kind::Worsened {
            details.extend(self.pending.drain(..).map(|it| it.text));
        }
        if !matches!(kind, Kind::QuorumLost) {
            details.extend(status.site.iter().map(|site| format!("The site {}.", site.survival)));
        }
        Some(Message {
            kind,
            site: input.site.to_owned(),
            sender: status.answered_by.clone(),
            state: overview.state,
            summary: summary.map_or_else(|| overview.summary.clone(), |it| format!("{it}; {}", overview.summary)),
            details,
            at_unix_ms: input.unix_ms,
        })
    }

    fn track(&mut self, state: Health, down: &BTreeSet<String>, announced: &Announced, now: Moment) {
        let told = announced.state.unwrap_or(Health::Healthy);
        let is_worse = state > told || !down.is_subset(&announced.down);
        self.worse.take_if(|(_, last)| now.since(*last) > QUIET);
        if is_worse {
            // The good time between two short disturbances does not count, or a switchover would raise an alarm.
            let total = self
                .worse
                .map_or(Duration::ZERO, |(total, last)| match self.stable_since {
                    None => total + now.since(last),
                    Some(_) => total,
                });
            self.worse = Some((total, now));
        }
        let is_better = !is_worse && (state < told || *down != announced.down);
        self.stable_since = (!is_worse).then(|| self.stable_since.unwrap_or(now));
        self.better_since = is_better.then(|| self.better_since.unwrap_or(now));
    }

    fn about_quorum(&mut self, status: &StatusView, now: Moment) -> Option<(Kind, Option<String>)> {
        let me = &status.answered_by;
        if status.has_quorum() {
            self.quorum_regained_at.get_or_insert(now);
            self.quorum_regained_at
                .take_if(|at| now.since(*at) >= VIEW_RENEWED_AFTER)?;
            (self.no_quorum_since, self.has_sent_no_quorum) = (None, false);
            return Some((
                Kind::QuorumRegained,
                Some(format!("supervisor {me} has a quorum again")),
            ));
        }
        // Its view may be that of a host which is cut off, and must not count once it leads again.
        (self.worse, self.better_since, self.quorum_regained_at) = (None, None, None);
        let is_due = now.since(*self.no_quorum_since.get_or_insert(now)) >= HOLD && !self.has_sent_no_quorum;
        self.has_sent_no_quorum |= is_due;
        let text = || format!("supervisor {me} has lost its quorum, and may itself be cut off");
        is_due.then(|| (Kind::QuorumLost, Some(text())))
    }

    /// The leader's decision, with the text that precedes the overall summary.
    fn due(
        &mut self,
        input: &Input<'_>,
        state: Health,
        down: BTreeSet<String>,
        announced: &mut Announced,
    ) -> Option<(Kind, Option<String>)> {
        let has_lasted = |since: Option<Moment>, time| since.is_some_and(|at| input.now.since(at) >= time);
        if self.stable_since.is_none() {
            self.worse.take_if(|(total, _)| *total >= HOLD)?;
            (announced.state, announced.down) = (Some(state), down);
            return Some((Kind::Worsened, None));
        }
        if has_lasted(self.pending.first().map(|it| it.at), HOLD) {
            return Some((Kind::Failover, Some(self.pending.remove(0).text)));
        }
        if has_lasted(self.better_since, QUIET) {
            (announced.state, announced.down, self.better_since) = (Some(state), down, None);
            return (state == Health::Healthy).then_some((Kind::Recovered, None));
        }
        if has_lasted(self.stable_since, QUIET) && input.unix_ms.abs_diff(announced.daily_at) >= DAY_MS {
            announced.daily_at = input.unix_ms;
            return Some((Kind::Daily, Some("still alive".to_owned())));
        }
        None
    }
}
