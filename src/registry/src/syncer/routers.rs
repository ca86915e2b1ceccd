//! What the routers of the inference route have reported. No IO and no clock.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::inference::{Comparison, Drain, DrainStage, Fault, RoutePoll, SampleChecks, Standing};
use quorate_model::Moment;

use crate::rollout::Versions;

/// A router that has not polled for this long is gone. Routers poll four times a second.
const EXPIRY: Duration = Duration::from_secs(5);
const ROUTERS_MAX: usize = 4096;

#[derive(Debug, Clone, Default)]
pub(crate) struct Routers {
    pub(super) drain: Option<Drain>,
    /// The routed calls since each model was loaded.
    pub(super) calls: BTreeMap<String, Comparison>,
    /// Unconfirmed: the instance that an error named, by the model that was called.
    pub(super) dead_workers: BTreeMap<String, String>,
    /// As the latest poll relayed them.
    pub(super) peer_samples: SampleChecks,
    /// Since when some router has ejected the pod without a break, by model.
    ejected_since: BTreeMap<String, Moment>,
    polls: BTreeMap<u64, LastPoll>,
}

#[derive(Debug, Clone)]
struct LastPoll {
    at: Moment,
    /// The drain that the router had completed.
    drained: Option<u64>,
    standings: BTreeMap<String, Standing>,
}

impl Routers {
    pub(super) fn receive(&mut self, mut poll: RoutePoll, serving: &Versions, now: Moment) {
        for (model, new) in poll.calls.iter().filter(|_| poll.standings.is_empty()) {
            // The router is of an earlier release.
            let all = &mut poll.outcomes.entry(model.clone()).or_default().own.all;
            (all.calls, all.failed) = (new.total, new.failed);
        }
        for (model, new) in &poll.outcomes {
            // A router learns of a load a moment later.
            let is_current = |version: &u64| poll.standings.get(model).is_none_or(|it| it.version == *version);
            if serving.get(model).is_some_and(is_current) {
                self.calls.entry(model.clone()).or_default().add(new);
            }
        }
        poll.standings
            .retain(|model, it| serving.get(model) == Some(&it.version));
        self.polls
            .retain(|router, last| *router != poll.router && now.since(last.at) < EXPIRY);
        if self.polls.len() < ROUTERS_MAX {
            let last = LastPoll {
                at: now,
                drained: poll.drained,
                standings: poll.standings,
            };
            self.polls.insert(poll.router, last);
        }
        let ejected = serving
            .keys()
            .filter(|model| self.standings(model, now).any(|it| it.ejected.is_some()));
        let since = |model: &String| self.ejected_since.get(model).copied().unwrap_or(now);
        self.ejected_since = ejected.map(|model| (model.clone(), since(model))).collect();
        poll.peer_samples.failed.retain(|model, _| serving.contains_key(model));
        poll.peer_samples.passed.retain(|model, _| serving.contains_key(model));
        self.peer_samples = poll.peer_samples;
        self.dead_workers.extend(
            poll.dead_workers
                .into_iter()
                .filter(|(model, _)| serving.contains_key(model)),
        );
    }

    /// Whether every router has completed the drain with this id.
    pub(super) fn have_drained(&self, id: u64, now: Moment) -> bool {
        self.polls
            .values()
            .all(|last| last.drained == Some(id) || now.since(last.at) >= EXPIRY)
    }

    /// Each router's current judgement of a model on this pod.
    pub(super) fn standings<'a>(&'a self, model: &'a str, now: Moment) -> impl Iterator<Item = &'a Standing> {
        let current = self.polls.values().filter(move |last| now.since(last.at) < EXPIRY);
        current.filter_map(move |last| last.standings.get(model))
    }

    /// Why a router avoids this pod for a model. A wait counts once it has lasted `patience`, because a first call may
    /// compile the model, and another may simply be long.
    pub(super) fn fault(&self, model: &str, patience: Duration, now: Moment) -> Option<Fault> {
        let has_lasted = self
            .ejected_since
            .get(model)
            .is_some_and(|since| now.since(*since) >= patience);
        let mut faults = self.standings(model, now).filter_map(|it| it.ejected);
        faults.find(|fault| *fault == Fault::Errors || has_lasted)
    }

    /// Forgets what they said of a model's earlier instance.
    pub(super) fn forget_standings(&mut self, model: &str) {
        self.ejected_since.remove(model);
        for last in self.polls.values_mut() {
            last.standings.remove(model);
        }
    }

    /// Whether they keep all calls away.
    pub(super) fn is_closed(&self) -> bool {
        self.drain
            .as_ref()
            .is_some_and(|drain| drain.stage == DrainStage::Calls)
    }
}
