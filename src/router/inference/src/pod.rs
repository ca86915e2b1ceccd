//! The router's state for one pod. No IO and no clock.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::inference::{Candidate, Drain, DrainStage, RoutePoll, SyncerStatus};
use quorate_api::rest::{InferencePod, InferencePodState};
use quorate_model::Moment;

use crate::answer::ResponseClass;
use crate::call::Call;
use crate::catalog::{self, Catalog, Policy};
use crate::record::Record;

/// A model with a dead worker is avoided this long, or until the syncer has reloaded it.
const SUSPECT_FOR: Duration = Duration::from_secs(10);
/// The calls of one batch fail within this time of each other.
const SAME_BATCH: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Health {
    /// It responds. `is_ready` is Triton's own readiness.
    Up { is_ready: bool },
    /// It refuses new connections. A stopping Triton still finishes its calls.
    Refusing,
    /// It was ejected from routing for not responding, or has not responded yet.
    Down,
}

/// A call in flight on a pod.
#[derive(Debug, Clone)]
pub(crate) struct Attempt {
    pub(crate) call: Call,
    pub(crate) begun: Moment,
    /// The version that the pod served then.
    pub(crate) version: u64,
    /// Chance alone chose the pod, so the call is like traffic.
    pub(crate) is_drawn: bool,
    /// Identifies the sequence or connection that ties the call to the pod.
    pub(crate) pin: Option<u128>,
    /// How long a stream waited for its first response.
    pub(crate) first_response: Option<Duration>,
    /// The model hangs. From this time on, the call should be repeated elsewhere if that is safe.
    pub(crate) repeat_at: Option<Moment>,
}

/// One Triton server. `H` is its connections.
#[derive(Debug)]
pub(crate) struct Pod<H> {
    pub(crate) handle: H,
    pub(crate) name: Arc<str>,
    pub(crate) health: Health,
    /// Ticks since its last response of any kind. Unlike a clock, they stand still while the router itself is frozen.
    pub(crate) silent_ticks: u32,
    /// Discovery no longer lists it.
    pub(crate) is_retired: bool,
    /// `None` until it has been read since the pod came up.
    pub(crate) catalog: Option<Catalog>,
    /// The last status of its syncer.
    pub(crate) syncer: Option<SyncerStatus>,
    pub(crate) is_syncer_up: bool,
    /// The running calls, by attempt ID.
    pub(crate) in_flight: BTreeMap<u64, Attempt>,
    /// The outcomes of each model in the catalog.
    pub(crate) records: BTreeMap<Arc<str>, Record>,
    /// The call counts and dead workers to report in the next poll of the syncer.
    pub(crate) poll: RoutePoll,
    /// When a dead worker was first seen, by the model that was called.
    suspects: BTreeMap<Arc<str>, Moment>,
}

impl<H> Pod<H> {
    pub(crate) fn new(address: SocketAddr, handle: H) -> Self {
        Self {
            handle,
            name: address.to_string().into(),
            health: Health::Down,
            silent_ticks: 0,
            is_retired: false,
            catalog: None,
            syncer: None,
            is_syncer_up: false,
            in_flight: BTreeMap::new(),
            records: BTreeMap::new(),
            poll: RoutePoll::default(),
            suspects: BTreeMap::new(),
        }
    }

    pub(crate) const fn is_up(&self) -> bool {
        matches!(self.health, Health::Up { .. }) && self.catalog.is_some()
    }

    pub(crate) fn set_health(&mut self, health: Health) {
        self.health = health;
        if !matches!(health, Health::Up { .. }) {
            self.catalog = None;
            self.records.clear();
        }
    }

    /// A new version begins without outcomes, and so do the ensembles that contain it.
    pub(crate) fn set_catalog(&mut self, catalog: Catalog, now: Moment) {
        self.records.retain(|name, _| catalog.contains_key(&**name));
        let is_new = |name: &String| {
            let earlier = self.catalog.as_ref().and_then(|earlier| earlier.get(name));
            earlier
                .zip(catalog.get(name))
                .is_some_and(|(old, new)| old.versions.last() != new.versions.last())
        };
        for (name, model) in &catalog {
            let version = model.versions.last().copied().unwrap_or_default();
            let record = self.records.entry(name.as_str().into()).or_default();
            if record.version != version || model.members.iter().any(is_new) {
                *record = Record::new(version);
                self.poll.outcomes.remove(name);
            }
            // Calls wait behind those of other routers too.
            let earlier = self.catalog.as_ref().and_then(|earlier| earlier.get(name));
            if earlier.is_some_and(|earlier| earlier.executions != model.executions) {
                record.progressed(now);
            }
        }
        self.catalog = Some(catalog);
    }

    /// A reloaded model begins without outcomes.
    pub(crate) fn set_syncer(&mut self, status: SyncerStatus, now: Moment) {
        for (model, count) in &status.reloads {
            let earlier = self.syncer.as_ref().and_then(|it| it.reloads.get(model));
            if let Some(record) = self.records.get_mut(model.as_str()).filter(|_| earlier != Some(count)) {
                *record = Record::new(record.version);
                record.progressed(now);
            }
        }
        self.name = status.pod.as_str().into();
        self.syncer = Some(status);
    }

    /// A dead syncer must not keep calls from a working Triton.
    pub(crate) fn live_syncer(&self) -> Option<&SyncerStatus> {
        self.syncer.as_ref().filter(|_| self.is_syncer_up)
    }

    pub(crate) fn drain(&self) -> Option<&Drain> {
        self.live_syncer()?.drain.as_ref()
    }

    pub(crate) fn policy(&self, call: &Call) -> Option<Policy> {
        let catalog = self.catalog.as_ref()?;
        let model = catalog.get(call.model.as_deref()?)?;
        call.version
            .is_none_or(|version| model.versions.contains(&version))
            .then(|| catalog::policy(catalog, model))
    }

    /// The model and, if it is an ensemble, its members.
    fn parts<'a>(&'a self, model: &'a str) -> impl Iterator<Item = &'a str> {
        let members = self.catalog.iter().filter_map(move |it| it.get(model));
        std::iter::once(model).chain(members.flat_map(|it| &it.members).map(String::as_str))
    }

    /// The version under test that a call of the model would reach.
    pub(crate) fn candidate(&self, model: &str) -> Option<Candidate> {
        let candidates = &self.syncer.as_ref().filter(|it| !it.candidates.is_empty())?.candidates;
        self.parts(model).find_map(|part| candidates.get(part).copied())
    }

    /// Whether its version of the model must be at least as good as that of its peers.
    pub(crate) fn is_under_test(&self, model: &str) -> bool {
        self.candidate(model).is_some_and(|candidate| !candidate.is_trusted)
    }

    pub(crate) fn has_same_version(&self, other: &Self, model: &str) -> bool {
        let version = |pod: &Self, part: &str| pod.records.get(part).map(|record| record.version);
        self.parts(model)
            .all(|part| version(self, part) == version(other, part))
    }

    /// Whether it is ejected for the model, or fails its sample.
    pub(crate) fn is_failing(&self, model: &str) -> bool {
        self.records.get(model).is_some_and(|record| record.ejected().is_some()) || self.fails_sample(model)
    }

    pub(crate) fn fails_sample(&self, model: &str) -> bool {
        self.live_syncer()
            .is_some_and(|it| it.samples.failed.contains_key(model))
    }

    /// Whether its syncer is loading or repairing the model.
    pub(crate) fn is_restoring(&self, model: &str) -> bool {
        self.live_syncer()
            .is_some_and(|it| it.broken.contains(model) || it.models.get(model) == Some(&None))
    }

    pub(crate) fn has_model(&self, model: &str) -> bool {
        self.catalog.iter().any(|it| it.contains_key(model))
            || self.syncer.iter().any(|it| it.models.contains_key(model))
    }

    /// Whether a drain keeps this call away.
    pub(crate) fn drain_blocks(&self, call: &Call) -> bool {
        let Some(drain) = self.drain().filter(|drain| drain.covers(call.model.as_deref())) else {
            return false;
        };
        match drain.stage {
            DrainStage::Sequences => call.is_stateful() && call.sequence.is_none_or(|sequence| sequence.starts),
            DrainStage::Calls => call.is_inference() || call.model.is_some(),
        }
    }

    /// Reasons to prefer another pod, the most important first.
    pub(crate) fn penalties(&self, call: &Call) -> [bool; 6] {
        // An ensemble or BLS call may need a model that the pod lacks, or that a dead syncer was replacing.
        let is_incomplete =
            |it: &SyncerStatus| !it.ready || it.is_stopping || (!self.is_syncer_up && it.drain.is_some());
        let model = call.model.as_deref().unwrap_or_default();
        let share = self.candidate(model).and_then(|candidate| candidate.percent);
        [
            self.policy(call).is_none(),
            self.parts(model).any(|part| self.is_failing(part)),
            self.is_retired,
            self.suspects.contains_key(model),
            // A canary gets only stateless inferences.
            share.is_some_and(|percent| percent == 0 || call.sequence.is_some() || !call.is_inference()),
            self.health != Health::Up { is_ready: true } || self.syncer.as_ref().is_some_and(is_incomplete),
        ]
    }

    /// Counts a response. Returns whether it shows a worker that was dead before this call could run.
    pub(crate) fn record(&mut self, call: &Call, answer: &ResponseClass, now: Moment) -> bool {
        self.silent_ticks = 0;
        let Some(model) = call
            .model
            .as_ref()
            .filter(|model| call.is_inference() && self.has_model(model))
        else {
            return false;
        };
        if self.is_syncer_up {
            let counts = self.poll.calls.entry(model.to_string()).or_default();
            counts.total += 1;
            counts.failed += u64::from(answer.is_failure());
        }
        let ResponseClass::DeadWorker(instance) = answer else {
            return false;
        };
        self.poll
            .dead_workers
            .insert(model.to_string(), instance.chars().take(255).collect());
        now.since(*self.suspects.entry(Arc::clone(model)).or_insert(now)) > SAME_BATCH
    }

    pub(crate) fn expire_suspects(&mut self, now: Moment) {
        if self.live_syncer().is_none_or(|it| it.broken.is_empty()) {
            self.suspects.retain(|_, since| now.since(*since) < SUSPECT_FOR);
        }
    }

    pub(crate) fn view(&self, address: SocketAddr) -> InferencePod {
        let loaded = self.catalog.iter().flat_map(BTreeMap::keys);
        let names = BTreeSet::from_iter(loaded.chain(self.syncer.iter().flat_map(|it| it.models.keys())));
        let version = |name: &str| {
            let model = self.catalog.as_ref()?.get(name).filter(|_| !self.is_restoring(name))?;
            model.versions.last().copied()
        };
        InferencePod {
            name: self.name.to_string(),
            address: address.to_string(),
            host: self.syncer.as_ref().and_then(|it| it.host.clone()),
            pool: self.syncer.as_ref().map(|it| it.pool.clone()),
            state: match self.drain() {
                _ if !self.is_up() => InferencePodState::Down,
                Some(_) => InferencePodState::Draining,
                None => InferencePodState::Serving,
            },
            failing: names
                .iter()
                .filter(|name| self.is_failing(name))
                .map(|name| (*name).clone())
                .collect(),
            models: names.into_iter().map(|name| (name.clone(), version(name))).collect(),
            registry: self.syncer.as_ref().map(|it| it.registry.clone()),
            registry_up: self.live_syncer().map(|it| it.registry_up),
        }
    }
}
