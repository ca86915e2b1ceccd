//! Collects the outcomes of calls, and ejects a pod for a model if it is clearly worse than its peers. No IO and no clock.
//!
//! Balancing by calls in flight does not give the pods like traffic: quick failures gather at the idle pod. So a failure
//! is evidence only if a peer then answered the same request, or if chance alone chose the pod. A request that fails on
//! two pods counts against neither, and nor does a connection that fails wherever it goes. A sequence, stream or
//! connection that is tied to a pod counts one failure at most. Invariant: some pod that serves the model is not ejected.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::inference::{Fault, Outcomes, RoutePoll, Standing, Tally, Tolerance, compare};
use quorate_model::Moment;

use crate::answer::ResponseClass;
use crate::call::Kind;
use crate::pod::{Attempt, Pod};
use crate::record::{Record, Stall};
use crate::table::{TICK, Table};

/// The oldest call of a pod that hangs may be the cause, or merely long. It is repeated only after this time.
const OLDEST_CALL_WAIT: Duration = Duration::from_secs(10);
/// A wait is no fault until it is this many times a peer's longest call.
const LONGEST_FACTOR: u32 = 2;

/// Where a connection's calls have failed since its last success.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Failures {
    #[default]
    None,
    At(SocketAddr),
    Everywhere,
}

/// The place of a response among the attempts of its call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Opinion {
    /// The only one.
    Only,
    /// An error that another pod is about to confirm or refute.
    First,
    /// The response to a request that has failed at this pod.
    Second(SocketAddr),
    /// A further error in a stream.
    Further,
    /// An error in a stream whose requests the previous version answered.
    AfterUpdate,
}

/// A pod that was just ejected for a model.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Ejected {
    pub(crate) pod: Arc<str>,
    pub(crate) model: Arc<str>,
    pub(crate) fault: Fault,
}

impl<H> Table<H> {
    /// Whether a failed attempt should be repeated at another pod. The first failure never is, because that request
    /// may have broken the pod.
    pub(crate) fn wants_second_opinion(&self, address: SocketAddr, attempt_id: u64, failures: Failures) -> bool {
        let wanted = || {
            let pod = self.pods.get(&address)?;
            let attempt = pod.in_flight.get(&attempt_id)?;
            let model = attempt.call.model.as_deref()?;
            let record = pod.records.get(model)?;
            let was_failing = record.failing_since.is_some_and(|since| since <= attempt.begun);
            let mut peers = self.peers(address, model).peekable();
            peers.peek()?;
            let is_answerable = pod.is_under_test(model) || peers.all(|peer| pod.has_same_version(peer, model));
            Some(record.ejected().is_some() || (was_failing && is_answerable))
        };
        failures != Failures::Everywhere && wanted() == Some(true)
    }

    /// Counts the response to an attempt that is in flight.
    pub(crate) fn record(
        &mut self,
        (address, attempt_id): (SocketAddr, u64),
        answer: &ResponseClass,
        opinion: Opinion,
        failures: &mut Failures,
        now: Moment,
    ) -> Option<()> {
        let pod = self.pods.get_mut(&address)?;
        let attempt = pod.in_flight.get(&attempt_id)?.clone();
        let model = attempt.call.model.as_deref().filter(|_| attempt.call.is_inference())?;
        let record = pod.records.get_mut(model)?;
        // A stream's later requests reach the version that is loaded then.
        (record.version == attempt.version || attempt.call.kind == Kind::Stream).then_some(())?;
        // The time that Triton took to refuse a request was no wait for the model.
        if let (ResponseClass::Rejected | ResponseClass::UnknownSequence, Some(stall)) = (answer, &mut record.stall) {
            let ticks = now.since(attempt.begun).as_millis() / TICK.as_millis();
            stall.ticks = stall.ticks.saturating_sub(u32::try_from(ticks).unwrap_or(u32::MAX));
        }
        if *answer == ResponseClass::Unavailable {
            self.tally(address, model, |tally| tally.declined += 1);
        } else if *answer == ResponseClass::Served {
            record.progressed(now);
            *failures = Failures::None;
            self.record_success(address, model, &attempt, opinion, now);
        } else if answer.is_comparable_error() {
            // A request that is rejected at once shows nothing about a model that hangs.
            if answer.is_failure() {
                record.progressed(now);
            }
            *failures = match (*failures, opinion) {
                (_, Opinion::Second(first)) if first != address => Failures::Everywhere,
                (Failures::None, _) => Failures::At(address),
                (Failures::At(earlier), _) if earlier == address => Failures::At(address),
                (Failures::At(_) | Failures::Everywhere, _) => Failures::Everywhere,
            };
            let counts = opinion == Opinion::Only
                && *failures != Failures::Everywhere
                && attempt.pin.is_none_or(|pin| record.blame(pin));
            self.tally(address, model, |tally| tally.all.add(Outcomes::failure(false)));
            if counts || opinion == Opinion::AfterUpdate {
                let is_proven = opinion == Opinion::AfterUpdate;
                self.record_failure(address, model, attempt.is_drawn || is_proven, is_proven, now);
            }
        }
        Some(())
    }

    fn record_success(&mut self, address: SocketAddr, model: &str, attempt: &Attempt, opinion: Opinion, now: Moment) {
        let (duration, mut is_alike) = (now.since(attempt.begun), attempt.is_drawn);
        if let Opinion::Second(first) = opinion
            && first != address
        {
            self.record_failure(first, model, true, true, now);
            is_alike = true;
        }
        // The length of a stream is its client's choice.
        let timed = attempt.first_response.unwrap_or(duration);
        let success = Outcomes::success(timed);
        for (at, pod) in &mut self.pods {
            let Some(record) = pod.records.get_mut(model) else {
                continue;
            };
            if *at == address {
                record.passed(timed, is_alike, now);
            } else if let Some(stall) = record.stall.as_mut().filter(|stall| stall.since <= attempt.begun) {
                stall.peers.add(success);
            }
        }
        self.tally(address, model, |tally| {
            tally.all.add(success);
            if is_alike {
                tally.alike.add(success);
            }
        });
    }

    fn record_failure(&mut self, address: SocketAddr, model: &str, is_alike: bool, is_proven: bool, now: Moment) {
        let record = self.pods.get_mut(&address).and_then(|pod| pod.records.get_mut(model));
        if record.is_some_and(|record| record.failed(is_alike, is_proven, now)) {
            let records = self.pods.values_mut().filter_map(|pod| pod.records.get_mut(model));
            records.for_each(Record::begin_comparison);
        }
        if is_alike {
            self.tally(address, model, |tally| tally.alike.add(Outcomes::failure(is_proven)));
        }
    }

    /// Adds to the next poll of each syncer.
    fn tally(&mut self, address: SocketAddr, model: &str, add: impl Fn(&mut Tally)) {
        for (at, pod) in self.pods.iter_mut().filter(|(_, pod)| pod.is_syncer_up) {
            if !pod.poll.outcomes.contains_key(model) {
                pod.poll.outcomes.entry(model.to_owned()).or_default();
            }
            if let Some(both) = pod.poll.outcomes.get_mut(model) {
                add(if *at == address { &mut both.own } else { &mut both.peers });
            }
        }
    }

    /// Advances by one tick.
    pub(crate) fn judge(&mut self, now: Moment) -> Vec<Ejected> {
        let mut keys = Vec::new();
        for (address, pod) in &mut self.pods {
            note_stalls(pod, now);
            keys.extend(pod.records.keys().map(|model| (*address, Arc::clone(model))));
        }
        let mut ejected = Vec::new();
        for (address, model) in keys {
            let (fault, is_last) = (
                self.fault(address, &model),
                self.peers(address, &model).next().is_none(),
            );
            let Some(pod) = self.pods.get_mut(&address) else {
                continue;
            };
            let fails_sample = !is_last && pod.fails_sample(&model);
            let Some(record) = pod.records.get_mut(&model) else {
                continue;
            };
            // While a lone client waits, no other pod gets a call to compare with.
            let usual = Outcomes::SLOW.max(record.longest().saturating_mul(LONGEST_FACTOR));
            let hangs_alone = fails_sample && record.stall.is_some_and(|stall| stall.duration() >= usual);
            if is_last {
                record.readmit();
            }
            let new = record.tick(fault, now);
            if fault == Some(Fault::Latency) || hangs_alone {
                give_up_on_calls(pod, &model, new.is_some(), now);
            }
            let pod = Arc::clone(&pod.name);
            ejected.extend(new.map(|fault| Ejected { pod, model, fault }));
        }
        ejected
    }

    fn fault(&self, address: SocketAddr, model: &str) -> Option<Fault> {
        let pod = self.pods.get(&address)?;
        let record = pod.records.get(model)?;
        let (mut recent, mut longest, mut is_same) = (Outcomes::default(), None, true);
        for peer in self.peers(address, model) {
            let theirs = peer.records.get(model)?;
            recent.add(theirs.recent());
            longest = longest.max(Some(theirs.longest()));
            is_same &= pod.has_same_version(peer, model);
        }
        let tolerance = match pod.candidate(model) {
            Some(candidate) if !is_same && candidate.is_trusted => return None,
            None if !is_same => Tolerance::OLDER_POD,
            Some(_) | None => Tolerance::POD,
        };
        let usual = longest?.saturating_mul(LONGEST_FACTOR);
        let hangs = record.stall.filter(|stall| stall.duration() > usual).and_then(|stall| {
            let own = Outcomes {
                waiting_us: Outcomes::success(stall.duration()).duration_us,
                ..Outcomes::default()
            };
            compare(own, stall.peers, tolerance)
        });
        // Calls that are tied to a pod can make it slow for the others, so its mean latency is no fault.
        let fails = || compare(record.recent(), recent, tolerance).filter(|fault| *fault == Fault::Errors);
        hangs.or_else(|| record.is_doubted.then(fails)?)
    }

    /// Whether calls for the model go to other pods, because this one fails them.
    pub(crate) fn is_avoided(&self, address: SocketAddr, model: &str) -> bool {
        let is_failing = |pod: &Pod<H>| pod.is_failing(model) || pod.is_restoring(model);
        self.pods.get(&address).is_some_and(is_failing) && self.peers(address, model).next().is_some()
    }

    /// The other pods that serve the model and are not avoided for it.
    fn peers<'a>(&'a self, address: SocketAddr, model: &'a str) -> impl Iterator<Item = &'a Pod<H>> {
        let others = self.pods.iter().filter(move |(at, _)| **at != address);
        others.map(|(_, pod)| pod).filter(move |pod| {
            pod.is_up() && pod.records.contains_key(model) && !pod.is_restoring(model) && !pod.is_failing(model)
        })
    }

    /// What the pod's syncer has not been told yet.
    pub(crate) fn take_poll(&mut self, address: SocketAddr) -> Option<RoutePoll> {
        let mut poll = std::mem::take(&mut self.pods.get_mut(&address)?.poll);
        let pod = self.pods.get(&address)?;
        for (model, record) in &pod.records {
            let standing = Standing {
                version: record.version,
                has_peer: self.peers(address, model).next().is_some(),
                is_stalled: record.stall.is_some_and(|stall| stall.duration() >= Outcomes::SLOW),
                ejected: record.ejected(),
            };
            poll.standings.insert(model.to_string(), standing);
        }
        let others = self.pods.iter().filter(|(at, _)| **at != address);
        for status in others.filter_map(|(_, pod)| pod.live_syncer()) {
            poll.peer_samples.failed.extend(status.samples.failed.clone());
            poll.peer_samples.passed.extend(status.samples.passed.clone());
        }
        Some(poll)
    }
}

fn note_stalls<H>(pod: &mut Pod<H>, now: Moment) {
    for (model, record) in &mut pod.records {
        let progress_at = record.progress_at;
        // A model need not respond to every request of a stream, and a reloaded one never to the calls that hung.
        let is_waiting = |attempt: &Attempt| {
            attempt.call.is_inference()
                && attempt.call.model.as_ref() == Some(model)
                && (progress_at.is_none_or(|at| at < attempt.begun)
                    || (attempt.call.kind != Kind::Stream && attempt.repeat_at.is_none()))
        };
        let waiting = pod.in_flight.values().filter(|attempt| is_waiting(attempt));
        if let Some(begun) = waiting.map(|attempt| attempt.begun).min() {
            let stall = record.stall.get_or_insert_with(|| Stall {
                since: now,
                ticks: 0,
                peers: Outcomes::default(),
            });
            // A tick can catch any request in flight, even one that is refused at once.
            stall.ticks = stall.ticks.saturating_add((now.since(begun) >= TICK).into());
        }
    }
}

/// Marks the calls that a pod will not answer.
fn give_up_on_calls<H>(pod: &mut Pod<H>, model: &str, is_new: bool, now: Moment) {
    let waiting = pod.in_flight.values_mut();
    let waiting = waiting.filter(|it| it.call.is_inference() && it.call.model.as_deref() == Some(model));
    for (nth, attempt) in waiting.enumerate() {
        let wait = if nth == 0 && is_new {
            OLDEST_CALL_WAIT
        } else {
            Duration::ZERO
        };
        if now.since(attempt.begun) >= TICK {
            attempt.repeat_at.get_or_insert_with(|| now.after(wait));
        }
    }
}
