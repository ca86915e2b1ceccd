//! What the routers of the inference route have reported. No IO and no clock.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::inference::{Counts, Drain, DrainStage, RoutePoll};
use quorate_model::Moment;

use crate::rollout::Versions;

/// A router that has not polled for this long is gone. Routers poll four times a second.
const EXPIRY: Duration = Duration::from_secs(5);
const ROUTERS_MAX: usize = 4096;

#[derive(Debug, Clone, Default)]
pub(crate) struct Routers {
    pub(super) drain: Option<Drain>,
    /// The routed calls since each model was loaded.
    pub(super) calls: BTreeMap<String, Counts>,
    /// Unconfirmed: the instance that an error named, by the model that was called.
    pub(super) dead_workers: BTreeMap<String, String>,
    /// Each router's last poll, and the drain that it had completed.
    polls: BTreeMap<u64, (Moment, Option<u64>)>,
}

impl Routers {
    pub(super) fn receive(&mut self, poll: RoutePoll, serving: &Versions, now: Moment) {
        self.polls
            .retain(|router, (at, _)| *router != poll.router && now.since(*at) < EXPIRY);
        if self.polls.len() < ROUTERS_MAX {
            self.polls.insert(poll.router, (now, poll.drained));
        }
        for (model, new) in poll.calls.into_iter().filter(|(model, _)| serving.contains_key(model)) {
            let counts = self.calls.entry(model).or_default();
            counts.total = counts.total.saturating_add(new.total);
            counts.failed = counts.failed.saturating_add(new.failed);
        }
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
            .all(|(at, drained)| *drained == Some(id) || now.since(*at) >= EXPIRY)
    }

    /// Whether they keep all calls away.
    pub(super) fn is_closed(&self) -> bool {
        self.drain
            .as_ref()
            .is_some_and(|drain| drain.stage == DrainStage::Calls)
    }
}
