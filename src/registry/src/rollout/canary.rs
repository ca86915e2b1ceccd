//! Canaries. A *canary* is the one pod that has passed the trial of a rollout which then waits for an operator. Other
//! rollouts go on meanwhile.

use std::fmt;

use quorate_model::UnixMillis;
use serde::{Deserialize, Serialize};

use super::{Event, EventKind, Pod, Policy, Pool, Rollout, RolloutError, Versions};

/// A pod that is silent this long no longer counts as a canary's peer. Pods report every second.
const SILENT_MS: u64 = 6_000;

/// An event of a canary.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CanaryChange {
    /// It takes this percentage of the calls.
    Share(u8),
    /// No other pod serves the model, so it takes all calls.
    Alone,
    /// An operator let the rollout continue.
    Promoted,
}

impl Rollout {
    /// The pod that serves the new version while the rollout waits, with its percentage of the calls.
    #[must_use]
    pub fn canary(&self) -> Option<(&str, u8)> {
        Some((self.passed.first()?, self.policy.canary?))
    }

    pub(super) fn canary_event(&self, model: &str, change: CanaryChange) -> Event {
        Event {
            canary: Some(change),
            ..self.event(EventKind::PodPassed, model, self.passed.first().map(String::as_str))
        }
    }
}

impl Pool {
    /// Lets the rollout of a canary continue with the other pods.
    ///
    /// # Errors
    /// If the model has no canary.
    pub fn promote(&mut self, model: &str) -> Result<Vec<Event>, RolloutError> {
        let no_canary = || RolloutError::NoCanary(model.to_owned());
        let deployment = self.models.get_mut(model).ok_or_else(no_canary)?;
        let rollout = deployment.rollout.as_mut().ok_or_else(no_canary)?;
        rollout.policy.canary.take().ok_or_else(no_canary)?;
        deployment.generation += 1;
        Ok(vec![rollout.canary_event(model, CanaryChange::Promoted)])
    }

    /// Refuses a policy that the pool could not follow in a new rollout of `versions`.
    pub(super) fn check_policy(
        &self,
        versions: &Versions,
        policy: Policy,
        now: UnixMillis,
    ) -> Result<(), RolloutError> {
        let live = || self.pods.iter().filter(|(_, pod)| pod.is_live(now));
        if let Some((name, _)) = live().find(|(_, pod)| policy != Policy::default() && !pod.report.can_compare) {
            return Err(RolloutError::CannotCompare(name.clone()));
        }
        let has_peer = |model: &String| live().filter(|(_, pod)| serves(pod, model)).count() > 1;
        if policy.canary.is_some() && (versions.len() != 1 || !versions.keys().all(has_peer)) {
            return Err(RolloutError::NoPeer);
        }
        Ok(())
    }

    /// Applies a repeated request to its rollout. It can accept errors, and change the share of a canary.
    pub(super) fn update_policy(&mut self, id: u64, policy: Policy) -> Result<Vec<Event>, RolloutError> {
        let mut events = Vec::new();
        for (model, deployment) in self.members(id) {
            let Some(rollout) = &mut deployment.rollout else {
                continue;
            };
            match (rollout.policy.canary, policy.canary) {
                (Some(_), None) => return Err(RolloutError::HasCanary(model.clone())),
                (None, Some(_)) => {
                    let (model, version) = (model.clone(), rollout.version);
                    return Err(RolloutError::InProgress { model, version });
                }
                (Some(old), Some(new)) if old != new && rollout.canary().is_some() => {
                    events.push(rollout.canary_event(model, CanaryChange::Share(new)));
                }
                _ => {}
            }
            rollout.policy.canary = policy.canary;
            rollout.policy.accept_errors |= policy.accept_errors;
        }
        Ok(events)
    }

    /// Notes when a canary has lost its last peer, or has one again.
    pub(super) fn watch_canaries(&mut self) -> Vec<Event> {
        let mut events = Vec::new();
        for (model, deployment) in &mut self.models {
            let Some(rollout) = &mut deployment.rollout else {
                continue;
            };
            let Some((canary, percent)) = rollout.canary() else {
                continue;
            };
            let mut others = self.pods.iter().filter(|(name, _)| *name != canary);
            let is_alone = !others.any(|(_, pod)| pod.silent_ms < SILENT_MS && serves(pod, model));
            if std::mem::replace(&mut rollout.is_alone, is_alone) != is_alone {
                let change = if is_alone {
                    CanaryChange::Alone
                } else {
                    CanaryChange::Share(percent)
                };
                events.push(rollout.canary_event(model, change));
            }
        }
        events
    }
}

fn serves(pod: &Pod, model: &str) -> bool {
    pod.report.triton_up && pod.report.serving.contains_key(model)
}

impl fmt::Display for CanaryChange {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Share(percent) => write!(formatter, "the canary takes {percent} % of the calls"),
            Self::Alone => formatter.write_str("no other pod serves the model, so the canary takes all calls"),
            Self::Promoted => formatter.write_str("canary promoted"),
        }
    }
}
