//! What the syncer knows, and what it does next. No IO and no clock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use serde::{Deserialize, Serialize};

use crate::rollout::{Cause, Failure, HighestVersions, Orders, Outcome, Report, Trial, TrialResult};
use crate::triton::Index;

/// Starts the temporary name of a version under test. No model's name starts with an underscore.
const CANDIDATE_PREFIX: &str = "_candidate_";
/// A trial that is interrupted this often is probably what kills the pod.
const TRIAL_STARTS_MAX: u32 = 3;
/// The current version and the previous one.
const VERSIONS_KEPT: usize = 2;
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(60);

/// A version of a model.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ModelVersion {
    pub(crate) model: String,
    pub(crate) version: u64,
}

/// The part of the state that survives a restart.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Saved {
    has_orders: bool,
    /// All orders so far, merged.
    models: BTreeMap<String, Option<u64>>,
    /// The versions last served as ordered, latest first.
    recent: BTreeMap<String, Vec<u64>>,
    attempt: Option<Attempt>,
    highest: HighestVersions,
}

/// The pod's latest trial.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Attempt {
    trial: Trial,
    /// The last orders contained the trial and did not cancel it.
    is_ordered: bool,
    starts: u32,
    outcome: Option<Outcome>,
}

#[derive(Debug, Clone)]
struct Retry {
    failure: Failure,
    delay: Duration,
    at: Moment,
}

/// The syncer's state.
#[derive(Debug, Clone, Default)]
pub(crate) struct State {
    pub(crate) saved: Saved,
    /// The versions that are completely on disk.
    pub(crate) stored: BTreeSet<ModelVersion>,
    /// The last report was answered. Otherwise the pod's turn may have expired.
    pub(crate) is_connected: bool,
    /// `None` while Triton is down.
    index: Option<Index>,
    retries: BTreeMap<ModelVersion, Retry>,
}

/// The loader's next step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    Load(ModelVersion),
    /// Unload this model and delete its directory.
    Remove(String),
    RunTrial(Trial),
    /// End the trial of this rollout without running it.
    FailTrial(u64, Failure),
}

impl ModelVersion {
    pub(crate) fn new(model: &str, version: u64) -> Self {
        Self {
            model: model.to_owned(),
            version,
        }
    }

    pub(crate) fn of(trial: &Trial) -> Self {
        Self::new(&trial.model, trial.version)
    }
}

impl State {
    pub(crate) fn new(saved: Saved, stored: BTreeSet<ModelVersion>) -> Self {
        Self {
            saved,
            stored,
            ..Self::default()
        }
    }

    pub(crate) fn receive(&mut self, orders: Orders) {
        self.is_connected = true;
        self.saved.has_orders = true;
        self.saved.highest.merge(&orders.highest);
        self.saved.models.extend(orders.models);
        let is_ordered = orders.trial.as_ref().is_some_and(|trial| !trial.cancelled);
        if let Some(trial) = orders.trial
            && self.attempt_of(trial.rollout).is_none()
        {
            // A reinstalled registry starts its numbers again, so a stored copy is compared with the registry's first.
            self.stored.remove(&ModelVersion::of(&trial));
            self.retries.remove(&ModelVersion::of(&trial));
            self.saved.models.entry(trial.model.clone()).or_default();
            self.saved.attempt = Some(Attempt {
                trial,
                is_ordered,
                starts: 0,
                outcome: None,
            });
        } else if let Some(attempt) = &mut self.saved.attempt {
            attempt.is_ordered = is_ordered;
        }
        let kept = self.versions_to_keep();
        self.retries.retain(|version, _| kept.contains(version));
    }

    pub(crate) fn observe(&mut self, index: Option<Index>) {
        self.index = index;
        let serving = self.serving();
        // The registry ignores this once the rollout is over. Until then it keeps the version from further pods.
        if let Some(attempt) = &mut self.saved.attempt
            && attempt.outcome == Some(Outcome::Passed)
            && serving.get(&attempt.trial.model) != Some(&attempt.trial.version)
        {
            let failure = Failure::new(Cause::Crash, "the version had passed its checks; see Triton's log");
            attempt.outcome = Some(Outcome::Failed(failure));
        }
        for (model, ordered) in &self.saved.models {
            let recent = self.saved.recent.entry(model.clone()).or_default();
            match ordered {
                Some(version) if serving.get(model) == Some(version) => {
                    recent.retain(|other| other != version);
                    recent.insert(0, *version);
                    recent.truncate(VERSIONS_KEPT);
                    self.retries.remove(&ModelVersion::new(model, *version));
                }
                Some(_) => {}
                None => recent.clear(),
            }
        }
    }

    /// Delays the next download or load of a version, twice as long as last time.
    pub(crate) fn back_off(&mut self, version: ModelVersion, failure: Failure, now: Moment) {
        let delay = self
            .retries
            .get(&version)
            .map_or(RETRY_MIN, |retry| RETRY_MAX.min(retry.delay * 2));
        self.retries.insert(
            version,
            Retry {
                failure,
                delay,
                at: now.after(delay),
            },
        );
    }

    pub(crate) fn start_trial(&mut self, rollout: u64) {
        if let Some(attempt) = self.attempt_of(rollout) {
            attempt.starts += 1;
        }
    }

    pub(crate) fn finish_trial(&mut self, rollout: u64, outcome: Outcome) {
        if let Some(attempt) = self.attempt_of(rollout) {
            attempt.outcome = Some(outcome);
        }
    }

    /// A new name for each start, because a load that hangs blocks its name until Triton restarts.
    pub(crate) fn candidate_name(&self, rollout: u64) -> String {
        format!(
            "{CANDIDATE_PREFIX}{rollout}_{}",
            self.unfinished().map_or(0, |attempt| attempt.starts)
        )
    }

    /// Fails if the trial of this rollout must stop.
    pub(crate) fn check_trial(&self, rollout: u64) -> Result<(), Failure> {
        if !self
            .unfinished()
            .is_some_and(|attempt| attempt.is_ordered && attempt.trial.rollout == rollout)
        {
            Err(Failure::new(Cause::Cancelled, "the rollout has ended"))
        } else if self.index.is_none() {
            Err(Failure::new(Cause::Crash, "see Triton's log"))
        } else {
            Ok(())
        }
    }

    /// Restoring the ordered versions comes before a trial.
    pub(crate) fn next_action(&self, now: Moment) -> Option<Action> {
        self.next_load(now)
            .map(Action::Load)
            .or_else(|| self.next_trial())
            .or_else(|| self.next_removal())
    }

    pub(crate) fn next_download(&self, now: Moment) -> Option<ModelVersion> {
        self.needed()
            .find(|version| !self.stored.contains(version) && self.is_due(version, now))
    }

    /// The ordered versions, then the candidate of a trial.
    pub(crate) fn needed(&self) -> impl Iterator<Item = ModelVersion> {
        let attempt = self.saved.attempt.iter().filter(|attempt| attempt.is_ordered);
        self.ordered()
            .chain(attempt.map(|attempt| ModelVersion::of(&attempt.trial)))
    }

    pub(crate) fn versions_to_keep(&self) -> BTreeSet<ModelVersion> {
        let mut kept: BTreeSet<_> = self.needed().collect();
        for (model, versions) in &self.saved.recent {
            kept.extend(versions.iter().map(|version| ModelVersion::new(model, *version)));
        }
        kept.extend(
            self.serving()
                .into_iter()
                .map(|(model, version)| ModelVersion { model, version }),
        );
        kept
    }

    /// Whether unused versions can be told from used ones, and only abandoned candidates still read them.
    pub(crate) fn can_prune(&self) -> bool {
        let mut models = self.index.iter().flatten();
        let is_idle = models.all(|(name, model)| !model.is_changing || name.starts_with(CANDIDATE_PREFIX));
        self.saved.has_orders && self.index.is_some() && is_idle
    }

    pub(crate) fn version_served(&self, model: &str) -> Option<u64> {
        self.index.as_ref()?.get(model)?.serving
    }

    /// Any version of a model counts, so rollouts and rollbacks leave the pod ready.
    pub(crate) fn readiness(&self) -> Result<(), String> {
        if self.index.is_none() {
            return Err("Triton does not respond on its gRPC port".to_owned());
        }
        if !self.saved.has_orders {
            return Err("the registry has not responded yet".to_owned());
        }
        let missing = self
            .ordered()
            .find(|ordered| self.version_served(&ordered.model).is_none());
        missing.map_or(Ok(()), |missing| {
            Err(format!(
                "model {} is not loaded; see `quorate model status`",
                missing.model
            ))
        })
    }

    /// Fails if an ordered model that was served `before` a load is gone. Triton reports a load as successful even if
    /// it had to unload the ensembles that the new version does not fit.
    pub(crate) fn check_still_served(&self, before: &BTreeMap<String, u64>) -> Result<(), Failure> {
        let mut ordered = self.ordered().map(|ordered| ordered.model);
        let lost = ordered.find(|model| before.contains_key(model) && self.version_served(model).is_none());
        lost.map_or(Ok(()), |model| {
            let detail = format!("Triton unloaded `{model}`; keep the inputs and outputs that this ensemble uses");
            Err(Failure::new(Cause::Dependent, detail))
        })
    }

    pub(crate) fn report(&self) -> Report {
        let errors = self.ordered().filter_map(|ordered| {
            let retry = self.retries.get(&ordered)?;
            Some((ordered.model, retry.failure.clone()))
        });
        Report {
            triton_up: self.index.is_some(),
            ready: self.readiness().is_ok(),
            serving: self.serving(),
            errors: errors.collect(),
            highest: self.saved.highest.clone(),
            trial: self.saved.attempt.as_ref().and_then(|attempt| {
                Some(TrialResult {
                    rollout: attempt.trial.rollout,
                    outcome: attempt.outcome.clone()?,
                })
            }),
        }
    }

    fn next_load(&self, now: Moment) -> Option<ModelVersion> {
        self.index.as_ref()?;
        self.saved.models.keys().find_map(|model| {
            // While the wanted version is unavailable, the last good one is better than none or a rejected one.
            let recent = self.saved.recent.get(model).into_iter().flatten().copied();
            std::iter::once(self.wanted(model)?)
                .chain(recent.take(1))
                .take_while(|version| Some(*version) != self.version_served(model))
                .map(|version| ModelVersion::new(model, version))
                .find(|version| self.stored.contains(version) && self.is_due(version, now))
        })
    }

    fn next_trial(&self) -> Option<Action> {
        let attempt = self.unfinished()?;
        let (rollout, candidate) = (attempt.trial.rollout, ModelVersion::of(&attempt.trial));
        let failure = if let Err(failure) = self.check_trial(rollout) {
            failure
        } else if let Some(retry) = self.retries.get(&candidate) {
            retry.failure.clone()
        } else if attempt.starts >= TRIAL_STARTS_MAX {
            let detail =
                format!("the syncer restarted {TRIAL_STARTS_MAX} times during the checks; check the pod's memory");
            Failure::new(Cause::PodLost, detail)
        } else {
            return (self.is_connected && self.stored.contains(&candidate))
                .then(|| Action::RunTrial(attempt.trial.clone()));
        };
        Some(Action::FailTrial(rollout, failure))
    }

    fn next_removal(&self) -> Option<Action> {
        let (name, _) = self.index.as_ref()?.iter().find(|(name, model)| {
            let is_managed = name.starts_with(CANDIDATE_PREFIX) || self.saved.models.contains_key(*name);
            is_managed && !model.is_changing && self.wanted(name).is_none()
        })?;
        Some(Action::Remove(name.clone()))
    }

    /// The ordered version, or a candidate that has passed while the registry does not know that yet.
    fn wanted(&self, model: &str) -> Option<u64> {
        match &self.saved.attempt {
            Some(Attempt {
                trial,
                is_ordered: true,
                outcome: Some(Outcome::Passed),
                ..
            }) if trial.model == model => Some(trial.version),
            _ => *self.saved.models.get(model)?,
        }
    }

    fn ordered(&self) -> impl Iterator<Item = ModelVersion> {
        self.saved
            .models
            .iter()
            .filter_map(|(model, version)| Some(ModelVersion::new(model, (*version)?)))
    }

    pub(crate) fn serving(&self) -> BTreeMap<String, u64> {
        let models = self
            .index
            .iter()
            .flatten()
            .filter(|(name, _)| !name.starts_with(CANDIDATE_PREFIX));
        models
            .filter_map(|(name, model)| Some((name.clone(), model.serving?)))
            .collect()
    }

    fn is_due(&self, version: &ModelVersion, now: Moment) -> bool {
        self.retries.get(version).is_none_or(|retry| retry.at <= now)
    }

    fn unfinished(&self) -> Option<&Attempt> {
        self.saved.attempt.as_ref().filter(|attempt| attempt.outcome.is_none())
    }

    fn attempt_of(&mut self, rollout: u64) -> Option<&mut Attempt> {
        self.saved
            .attempt
            .as_mut()
            .filter(|attempt| attempt.trial.rollout == rollout)
    }
}
