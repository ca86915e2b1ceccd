//! What the syncer knows. No IO and no clock.

mod next;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_api::inference::SampleChecks;
use quorate_model::{Moment, UnixMillis};
use serde::{Deserialize, Serialize};

pub(crate) use self::next::Action;
use super::routers::Routers;
use crate::rollout::{CanaryCalls, Cause, Failure, HighestVersions, Orders, Outcome, Trial, Versions, Watch};
use crate::triton::Index;

/// Starts the temporary name of a version under test. No model's name starts with an underscore.
pub(super) const CANDIDATE_PREFIX: &str = "_candidate_";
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
    exclusive: BTreeSet<String>,
    attempt: Option<Attempt>,
    highest: HighestVersions,
    /// As in the last orders.
    pub(super) watched: BTreeMap<String, Watch>,
    /// Why a version failed after its trial, by rollout.
    pub(super) rejections: BTreeMap<u64, Failure>,
    /// When the syncer last had Triton restarted.
    pub(super) restarted: Option<UnixMillis>,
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
    /// The loaded models that must be reloaded.
    pub(crate) broken: BTreeSet<String>,
    /// The actions that the loader is running.
    pub(crate) running: Vec<Action>,
    pub(crate) routers: Routers,
    /// The results of samples outside trials.
    pub(super) samples: SampleChecks,
    /// How often each model was reloaded to repair it.
    pub(super) reloads: BTreeMap<String, u64>,
    /// A recent copy of the calls of each canary, so that the report does not change with every poll.
    pub(super) canaries: BTreeMap<String, CanaryCalls>,
    pub(super) is_stopping: bool,
    /// `None` while Triton is down.
    index: Option<Index>,
    retries: BTreeMap<ModelVersion, Retry>,
}

impl ModelVersion {
    pub(crate) fn new(model: &str, version: u64) -> Self {
        Self {
            model: model.to_owned(),
            version,
        }
    }

    pub(crate) fn all(versions: Versions) -> impl Iterator<Item = Self> {
        versions.into_iter().map(|(model, version)| Self { model, version })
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
        self.saved.exclusive.retain(|model| !orders.models.contains_key(model));
        self.saved.exclusive.extend(orders.exclusive);
        self.saved.models.extend(orders.models);
        let is_watched = |rollout: &u64| orders.watched.values().any(|it| it.rollout == *rollout);
        self.saved.rejections.retain(|rollout, _| is_watched(rollout));
        self.saved.watched = orders.watched;
        let is_ordered = orders.trial.as_ref().is_some_and(|trial| !trial.cancelled);
        if let Some(trial) = orders.trial
            && self.attempt_of(trial.rollout).is_none()
        {
            // A reinstalled registry starts its numbers again, so a stored copy is compared with the registry's first.
            for candidate in ModelVersion::all(trial.versions()) {
                self.stored.remove(&candidate);
                self.retries.remove(&candidate);
                self.saved.models.entry(candidate.model).or_default();
            }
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
        let before = self.serving();
        self.index = index;
        let serving = self.serving();
        let is_unchanged = |model: &String| serving.contains_key(model) && serving.get(model) == before.get(model);
        self.broken.retain(is_unchanged);
        self.routers.calls.retain(|model, _| is_unchanged(model));
        for model in before.keys().filter(|model| !is_unchanged(model)) {
            self.routers.forget_standings(model);
        }
        self.samples.failed.retain(|model, _| is_unchanged(model));
        self.samples.passed.retain(|model, _| is_unchanged(model));
        // The registry ignores this once the rollout is over. Until then it keeps the version from further pods.
        if let Some(attempt) = &mut self.saved.attempt
            && attempt.outcome == Some(Outcome::Passed)
            && attempt
                .trial
                .versions()
                .iter()
                .any(|(model, version)| serving.get(model) != Some(version))
        {
            let failure = Failure::new(Cause::Crash, "the version had passed its checks; see Triton's log");
            attempt.outcome = Some(Outcome::Failed(failure));
        }
        for (model, ordered) in &self.saved.models {
            let recent = self.saved.recent.entry(model.clone()).or_default();
            match ordered {
                Some(version) if serving.get(model) == Some(version) && !self.broken.contains(model) => {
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

    /// Ends the reload of a model, whether or not it has succeeded.
    pub(super) fn reloaded(&mut self, model: &str) {
        if self.broken.remove(model) {
            *self.reloads.entry(model.to_owned()).or_default() += 1;
            self.routers.forget_standings(model);
        }
    }

    /// Whether the reload of a model has failed, and the loader has no other way.
    pub(super) fn cannot_reload(&self, version: &ModelVersion) -> bool {
        self.retries.contains_key(version) && !self.saved.exclusive.contains(&version.model)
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

    pub(crate) fn next_download(&self, now: Moment) -> Option<ModelVersion> {
        self.needed()
            .find(|version| !self.stored.contains(version) && self.is_due(version, now))
    }

    /// The ordered versions, then the candidate of a trial.
    pub(crate) fn needed(&self) -> impl Iterator<Item = ModelVersion> {
        let attempt = self.saved.attempt.iter().filter(|attempt| attempt.is_ordered);
        self.ordered()
            .chain(attempt.flat_map(|attempt| ModelVersion::all(attempt.trial.versions())))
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
        self.saved.has_orders && self.index.is_some() && is_idle && self.running.is_empty()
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
            let detail = format!("Triton unloaded `{model}`; keep the inputs and outputs that this ensemble uses, or deploy both together");
            Err(Failure::new(Cause::Dependent, detail))
        })
    }

    /// The ordered version, or a candidate that has passed while the registry does not know that yet.
    pub(super) fn wanted(&self, model: &str) -> Option<u64> {
        let passed = self
            .saved
            .attempt
            .as_ref()
            .filter(|it| it.is_ordered && it.outcome == Some(Outcome::Passed));
        passed
            .and_then(|it| it.trial.versions().remove(model))
            .or_else(|| *self.saved.models.get(model)?)
    }

    pub(super) fn is_changing(&self, model: &str) -> bool {
        self.index
            .as_ref()
            .and_then(|index| index.get(model))
            .is_some_and(|it| it.is_changing)
    }

    pub(super) fn ordered(&self) -> impl Iterator<Item = ModelVersion> {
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
