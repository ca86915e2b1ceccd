//! What the syncer tells the registry and the routers.

use std::collections::BTreeMap;

use quorate_api::inference::{Candidate, SyncerStatus};

use super::State;
use crate::rollout::{Cause, Failure, Outcome, Report, TrialResult};

impl State {
    pub(crate) fn report(&self) -> Report {
        let errors = self.ordered().filter_map(|ordered| {
            let dead = || {
                self.broken
                    .contains(&ordered.model)
                    .then(|| Failure::new(Cause::Worker, "reloading the model"))
            };
            let fails = || {
                let has_failed = self.samples.failed.contains_key(&ordered.model);
                has_failed.then(|| Failure::new(Cause::Sample, "see Triton's log"))
            };
            let failure = self
                .retries
                .get(&ordered)
                .map(|retry| retry.failure.clone())
                .or_else(dead)
                .or_else(fails)?;
            Some((ordered.model, failure))
        });
        let rejections = self.saved.rejections.iter().map(|(rollout, failure)| TrialResult {
            rollout: *rollout,
            outcome: Outcome::Failed(failure.clone()),
        });
        Report {
            triton_up: self.index.is_some(),
            ready: self.readiness().is_ok(),
            serving: self
                .serving()
                .into_iter()
                .filter(|(model, _)| !self.broken.contains(model))
                .collect(),
            can_drain: true,
            can_compare: true,
            rejections: rejections.collect(),
            canaries: self.canaries.clone(),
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

    /// The status for routers, without the names from the configuration.
    pub(crate) fn status(&self) -> SyncerStatus {
        SyncerStatus {
            ready: self.readiness().is_ok(),
            models: self
                .ordered()
                .map(|it| (it.model.clone(), self.version_served(&it.model)))
                .collect(),
            broken: self.broken.clone(),
            drain: self.routers.drain.clone(),
            registry_up: self.is_connected,
            candidates: self.candidates(),
            samples: self.samples.clone(),
            reloads: self.reloads.clone(),
            is_stopping: self.is_stopping,
            ..SyncerStatus::default()
        }
    }

    /// A version that is served although another is wanted gets no calls that a peer can take.
    fn candidates(&self) -> BTreeMap<String, Candidate> {
        let has_failed = |rollout: u64| {
            let attempt = self.saved.attempt.as_ref().filter(|it| it.trial.rollout == rollout);
            attempt.is_some_and(|it| matches!(it.outcome, Some(Outcome::Failed(_))))
                || self.saved.rejections.contains_key(&rollout)
        };
        let candidates = self.serving().into_iter().filter_map(|(model, served)| {
            let watch = self.saved.watched.get(&model);
            let is_unwanted = match watch.filter(|it| it.version == served) {
                Some(watch) => has_failed(watch.rollout),
                None => self.wanted(&model).is_some_and(|wanted| wanted != served),
            };
            let candidate = if is_unwanted {
                Candidate {
                    percent: Some(0),
                    is_trusted: false,
                }
            } else {
                let watch = watch?;
                Candidate {
                    percent: watch.policy.canary,
                    is_trusted: watch.is_trusted(),
                }
            };
            Some((model, candidate))
        });
        candidates.collect()
    }
}
