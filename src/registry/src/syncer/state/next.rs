//! Chooses the loader's next action.
//!
//! Restoring the ordered versions comes before a trial. A model is in at most one running action. No served version of an exclusive model
//! is replaced unless all other pending replacements can be made with it, so a pod never serves part of a group.

use std::collections::BTreeMap;

use quorate_model::Moment;

use super::{CANDIDATE_PREFIX, ModelVersion, State};
use crate::rollout::{Cause, Failure, Trial};

/// A trial that is interrupted this often is probably what kills the pod.
const TRIAL_STARTS_MAX: u32 = 3;
/// As many as Triton has threads for loading by default.
const RUNNING_MAX: usize = 4;

/// The loader's next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    /// Load this version beside the served one, or reload it.
    Load(ModelVersion),
    /// Unload these models on a drained pod, and then load those that have a version.
    Replace(BTreeMap<String, Option<u64>>),
    /// Unload this model and delete its directory.
    Remove(String),
    RunTrial(Trial),
    /// End the trial of this rollout without running it.
    FailTrial(u64, Failure),
}

impl State {
    pub(crate) fn next_action(&self, now: Moment) -> Option<Action> {
        // During a replacement, loading an ensemble would load its members too early.
        if self.running.len() >= RUNNING_MAX || self.routers.is_closed() {
            return None;
        }
        self.next_replacement(now)
            .or_else(|| self.next_load(now).map(Action::Load))
            .or_else(|| self.next_trial())
            .or_else(|| self.next_removal())
    }

    fn is_busy(&self, model: &str) -> bool {
        self.running.iter().any(|action| match action {
            Action::Load(ModelVersion { model: name, .. }) | Action::Remove(name) => name == model,
            Action::Replace(targets) => targets.contains_key(model),
            Action::RunTrial(trial) => model.starts_with(CANDIDATE_PREFIX) || trial.versions().contains_key(model),
            Action::FailTrial(..) => false,
        })
    }

    fn can_load(&self, version: &ModelVersion, now: Moment) -> bool {
        self.stored.contains(version) && self.is_due(version, now) && !self.is_busy(&version.model)
    }

    fn next_replacement(&self, now: Moment) -> Option<Action> {
        self.index.as_ref()?;
        let pending = self
            .saved
            .exclusive
            .iter()
            .filter(|model| self.saved.models.contains_key(*model))
            .filter_map(|model| {
                let wanted = self.wanted(model);
                // The reload of a dead worker may have failed for lack of memory.
                let is_stuck = self.broken.contains(model)
                    && wanted.is_some_and(|it| self.retries.contains_key(&ModelVersion::new(model, it)));
                (wanted != self.version_served(model) || is_stuck).then(|| (model.clone(), wanted))
            });
        let (possible, blocked): (BTreeMap<_, _>, BTreeMap<_, _>) = pending.partition(|(model, wanted)| {
            wanted.map_or_else(
                || !self.is_busy(model),
                |version| self.can_load(&ModelVersion::new(model, version), now),
            )
        });
        let would_mix = blocked.keys().any(|model| self.version_served(model).is_some());
        (possible.values().any(Option::is_some) && !would_mix).then_some(Action::Replace(possible))
    }

    fn next_load(&self, now: Moment) -> Option<ModelVersion> {
        self.index.as_ref()?;
        self.saved.models.keys().find_map(|model| {
            let served = self.version_served(model);
            // While the wanted version is unavailable, the last good one is better than none or a rejected one.
            let recent = self.saved.recent.get(model).into_iter().flatten().copied();
            std::iter::once(self.wanted(model)?)
                .chain(recent.take(1))
                .take_while(|version| Some(*version) != served && !self.saved.exclusive.contains(model))
                .chain(served.filter(|_| self.broken.contains(model)))
                .map(|version| ModelVersion::new(model, version))
                .find(|version| self.can_load(version, now))
        })
    }

    fn next_trial(&self) -> Option<Action> {
        let attempt = self
            .unfinished()
            .filter(|_| !self.running.iter().any(|it| matches!(it, Action::RunTrial(_))))?;
        let (rollout, candidates) = (attempt.trial.rollout, || ModelVersion::all(attempt.trial.versions()));
        let failure = if let Err(failure) = self.check_trial(rollout) {
            failure
        } else if let Some(retry) = candidates().find_map(|it| self.retries.get(&it)) {
            retry.failure.clone()
        } else if attempt.starts >= TRIAL_STARTS_MAX {
            let detail =
                format!("the syncer restarted {TRIAL_STARTS_MAX} times during the checks; check the pod's memory");
            Failure::new(Cause::PodLost, detail)
        } else {
            let can_start =
                self.is_connected && candidates().all(|it| self.stored.contains(&it) && !self.is_busy(&it.model));
            return can_start.then(|| Action::RunTrial(attempt.trial.clone()));
        };
        Some(Action::FailTrial(rollout, failure))
    }

    fn next_removal(&self) -> Option<Action> {
        let (name, _) = self.index.as_ref()?.iter().find(|(name, model)| {
            let is_managed = name.starts_with(CANDIDATE_PREFIX) || self.saved.models.contains_key(*name);
            is_managed && !model.is_changing && !self.is_busy(name) && self.wanted(name).is_none()
        })?;
        Some(Action::Remove(name.clone()))
    }
}
