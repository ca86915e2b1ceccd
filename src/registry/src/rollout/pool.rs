//! The stored state of a pool, and the changes that operators make to it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quorate_model::UnixMillis;
use serde::{Deserialize, Serialize};

use super::{Cause, Failure, HighestVersions, Orders, Report, Trial};

/// A set of Triton pods that serve the same models.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Pool {
    /// Desired state, by model.
    pub models: BTreeMap<String, Deployment>,
    /// The pods that reported recently, by name.
    pub pods: BTreeMap<String, Pod>,
    pub(super) turn: Option<Turn>,
    pub(super) last_report: UnixMillis,
    pub(super) highest: HighestVersions,
    last_rollout: u64,
}

/// The desired state of one model in a pool.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Deployment {
    /// Counts operators' changes, for compare-and-set.
    pub generation: u64,
    /// The version of the last completed rollout.
    pub stable: Option<u64>,
    /// The stable version before that, which a rollback deploys.
    pub previous: Option<u64>,
    /// The running or queued rollout.
    pub rollout: Option<Rollout>,
    /// Present if the last rollout was rolled back or cancelled.
    pub failed: Option<FailedRollout>,
}

/// A rollout in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollout {
    /// Rollouts of a pool run in the order of their ids.
    pub id: u64,
    /// The candidate version.
    pub version: u64,
    /// When it was requested.
    pub started: UnixMillis,
    /// The pods that passed their trial.
    pub passed: BTreeSet<String>,
}

/// A rollout that did not complete.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedRollout {
    /// The rejected version.
    pub version: u64,
    /// Where it failed; `None` if it was cancelled.
    pub pod: Option<String>,
    /// Why it failed.
    pub failure: Failure,
}

/// A member of a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pod {
    /// Its last stored report.
    pub report: Report,
    /// When that report arrived.
    pub seen: UnixMillis,
    /// Time without a report while other pods did report, which excludes outages of the registry.
    pub(super) silent_ms: u64,
}

/// The pool's one trial. It outlives a cancelled rollout, because a load cannot be interrupted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Turn {
    pub(super) pod: String,
    pub(super) trial: Trial,
}

/// An entry of a pool's history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// What happened.
    pub kind: EventKind,
    /// The model's name.
    pub model: String,
    /// The version concerned.
    pub version: u64,
    /// When the rollout was requested.
    pub started: UnixMillis,
    /// The pod concerned, if any.
    pub pod: Option<String>,
    /// Present for [`EventKind::RolledBack`].
    pub failure: Option<Failure>,
}

/// The kinds of [`Event`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventKind {
    /// A rollout was requested.
    Started,
    /// A pod received its trial.
    PodStarted,
    /// A pod passed its trial.
    PodPassed,
    /// The version is now the stable one.
    Completed,
    /// The rollout failed or was cancelled.
    RolledBack,
    /// The model was removed from the pool.
    Undeployed,
}

/// A change that a pool refuses.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RolloutError {
    /// Another version of the model is being rolled out.
    #[error(
        "version {version} of `{model}` is being rolled out; wait for it, or cancel it with `quorate model rollback {model}`"
    )]
    InProgress {
        /// The model's name.
        model: String,
        /// The version being rolled out.
        version: u64,
    },
    /// There is nothing to roll back to.
    #[error("`{0}` has no previous version in this pool; choose one with `quorate model deploy {0} VERSION`")]
    NoPrevious(String),
    /// The pool has reached its size limit.
    #[error("the pool already has the maximum of {0} pods; use another pool")]
    TooManyPods(usize),
}

impl Pool {
    /// Queues a rollout, unless `version` is already stable or being rolled out.
    ///
    /// # Errors
    /// If another version of the model is being rolled out.
    pub fn deploy(&mut self, model: &str, version: u64, now: UnixMillis) -> Result<Vec<Event>, RolloutError> {
        let deployment = self.models.entry(model.to_owned()).or_default();
        if let Some(rollout) = &deployment.rollout
            && rollout.version != version
        {
            return Err(RolloutError::InProgress {
                model: model.to_owned(),
                version: rollout.version,
            });
        }
        deployment.failed = None;
        if deployment.rollout.is_some() || deployment.stable == Some(version) {
            return Ok(Vec::new());
        }
        self.highest.raise(model, version);
        // Pods remember results by id. A plain counter would repeat ids after a database restore.
        self.last_rollout = now.0.max(self.last_rollout + 1);
        let rollout = Rollout {
            id: self.last_rollout,
            version,
            started: now,
            passed: BTreeSet::new(),
        };
        let event = rollout.event(EventKind::Started, model, None);
        deployment.generation += 1;
        deployment.rollout = Some(rollout);
        Ok(vec![event])
    }

    /// Cancels the model's rollout if there is one, and otherwise deploys the previous version. Not idempotent.
    ///
    /// # Errors
    /// If there is neither a rollout nor a previous version.
    pub fn rollback(&mut self, model: &str, now: UnixMillis) -> Result<Vec<Event>, RolloutError> {
        if let Some(event) = self.cancel(model) {
            return Ok(vec![event]);
        }
        let previous = self.models.get(model).and_then(|deployment| deployment.previous);
        self.deploy(
            model,
            previous.ok_or_else(|| RolloutError::NoPrevious(model.to_owned()))?,
            now,
        )
    }

    /// Unloads the model from all pods. A rollback deploys it again.
    pub fn undeploy(&mut self, model: &str, now: UnixMillis) -> Vec<Event> {
        let mut events = Vec::from_iter(self.cancel(model));
        let Some(deployment) = self.models.get_mut(model) else {
            return events;
        };
        deployment.failed = None;
        if let Some(version) = deployment.stable.take() {
            deployment.generation += 1;
            deployment.previous = Some(version);
            events.push(Event {
                kind: EventKind::Undeployed,
                model: model.to_owned(),
                version,
                started: now,
                pod: None,
                failure: None,
            });
        }
        events
    }

    /// What `pod` should serve now.
    #[must_use]
    pub fn orders(&self, pod: &str) -> Orders {
        let models = self.models.iter().filter_map(|(model, deployment)| {
            let passed = deployment
                .rollout
                .as_ref()
                .filter(|rollout| rollout.passed.contains(pod));
            let version = passed.map(|rollout| rollout.version).or(deployment.stable);
            // A first rollout unloads nothing: after a database restore, the pods may already serve the model.
            (version.is_some() || deployment.rollout.is_none()).then(|| (model.clone(), version))
        });
        let turn = self.turn.as_ref().filter(|turn| turn.pod == pod);
        Orders {
            models: models.collect(),
            trial: turn.map(|turn| turn.trial.clone()),
            highest: self.highest.clone(),
        }
    }

    /// The versions of `model` that must not be pruned.
    #[must_use]
    pub fn versions_in_use(&self, model: &str) -> BTreeSet<u64> {
        let served = self.pods.values().filter_map(|pod| pod.report.serving.get(model));
        let mut versions: BTreeSet<u64> = served.copied().collect();
        if let Some(deployment) = self.models.get(model) {
            let candidate = deployment.rollout.as_ref().map(|rollout| rollout.version);
            versions.extend(
                [deployment.stable, deployment.previous, candidate]
                    .into_iter()
                    .flatten(),
            );
        }
        versions
    }

    /// The highest number of `model` that a response cache may know, or 0.
    #[must_use]
    pub fn highest_version(&self, model: &str) -> u64 {
        self.versions_in_use(model)
            .into_iter()
            .fold(self.highest.of(model), u64::max)
    }

    fn cancel(&mut self, model: &str) -> Option<Event> {
        let event = self.abort(
            model,
            None,
            Failure::new(Cause::Cancelled, "an operator ended the rollout"),
        )?;
        self.models.get_mut(model)?.generation += 1;
        Some(event)
    }

    /// Ends the model's rollout, which orders every pod back to the stable version.
    pub(super) fn abort(&mut self, model: &str, pod: Option<&str>, failure: Failure) -> Option<Event> {
        let deployment = self.models.get_mut(model)?;
        let rollout = deployment.rollout.take()?;
        if let Some(turn) = &mut self.turn {
            turn.trial.cancelled |= turn.trial.rollout == rollout.id;
        }
        deployment.failed = Some(FailedRollout {
            version: rollout.version,
            pod: pod.map(str::to_owned),
            failure: failure.clone(),
        });
        Some(Event {
            failure: Some(failure),
            ..rollout.event(EventKind::RolledBack, model, pod)
        })
    }
}

impl Rollout {
    pub(super) fn event(&self, kind: EventKind, model: &str, pod: Option<&str>) -> Event {
        Event {
            kind,
            model: model.to_owned(),
            version: self.version,
            started: self.started,
            pod: pod.map(str::to_owned),
            failure: None,
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.kind {
            EventKind::Started => "rollout requested",
            EventKind::PodStarted => "checks started",
            EventKind::PodPassed => "checks passed",
            EventKind::Completed => "rollout completed",
            EventKind::RolledBack => "rolled back",
            EventKind::Undeployed => "undeployed",
        };
        write!(formatter, "{} version {}: {what}", self.model, self.version)?;
        if let Some(pod) = &self.pod {
            write!(formatter, " on pod {pod}")?;
        }
        self.failure
            .iter()
            .try_for_each(|failure| write!(formatter, " ({failure})"))
    }
}
