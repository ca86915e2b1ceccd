//! The stored state of a pool.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quorate_model::UnixMillis;
use serde::{Deserialize, Serialize};

use super::{CanaryChange, Failure, HighestVersions, Orders, Policy, Report, Strategy, Trial, Versions, Watch};

/// Bounds the pool's row.
const REJECTED_MAX: usize = 64;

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
    /// The versions that were rolled back, and not deployed since.
    pub rejected: BTreeSet<u64>,
    /// The other models of the last completed rollout.
    pub group: Versions,
    /// Applies until a request names another.
    pub strategy: Strategy,
    /// Whether the last requested rollout needed drained pods. So does a pod that catches up with it, or returns from it.
    pub(crate) is_exclusive: bool,
}

/// A rollout in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollout {
    /// Rollouts of a pool run in the order of their requests, rollbacks first. The models of a group share one id.
    pub id: u64,
    /// The candidate version.
    pub version: u64,
    /// When it was requested.
    pub started: UnixMillis,
    /// The pods that passed their trial.
    pub passed: BTreeSet<String>,
    /// A rollback waits neither for a second pod nor for other rollouts.
    #[serde(default)]
    pub is_rollback: bool,
    /// The pod whose Triton went down during a rollback. It loads the stable version afterwards.
    #[serde(default)]
    pub skipped: Option<String>,
    /// As requested. A promotion removes the canary.
    #[serde(default)]
    pub policy: Policy,
    /// Its canary is the only pod that serves the model.
    #[serde(default)]
    pub is_alone: bool,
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

/// The pool's one trial. It outlives a cancelled rollout until the pod confirms that it has stopped.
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
    /// What happened to a canary. The kind is then [`EventKind::PodPassed`], because earlier clients know no other.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canary: Option<CanaryChange>,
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
    /// A rollback would separate a group.
    #[error(
        "`{0}` was deployed together with `{1}`, which has changed since; name the versions that fit with `quorate model deploy`"
    )]
    GroupChanged(String, String),
    /// A pod's syncer would ignore a group or a strategy.
    #[error("the syncer of pod {0} is too old to drain it; upgrade the pool first")]
    CannotDrain(String),
    /// A pod's syncer would ignore a canary or accepted errors.
    #[error("the syncer of pod {0} is too old for --canary and --accept-errors; upgrade the pool first")]
    CannotCompare(String),
    /// A canary would have nothing to be compared with.
    #[error("a canary needs one model, and two pods that serve another version of it; deploy without --canary")]
    NoPeer,
    /// The model's canary waits for a decision.
    #[error(
        "`{0}` has a canary; finish it with `quorate model promote {0}`, or end it with `quorate model rollback {0}`"
    )]
    HasCanary(String),
    /// There is nothing to promote.
    #[error("`{0}` has no canary in this pool; start one with `quorate model deploy {0} VERSION --canary PERCENT`")]
    NoCanary(String),
    /// The pool has reached its size limit.
    #[error("the pool already has the maximum of {0} pods; use another pool")]
    TooManyPods(usize),
}

impl Pool {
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
        let watched = self.rollouts().filter(|(_, rollout)| {
            rollout.passed.contains(pod) || turn.is_some_and(|it| it.trial.rollout == rollout.id && !it.trial.cancelled)
        });
        Orders {
            models: models.collect(),
            watched: watched
                .map(|(model, rollout)| (model.to_owned(), rollout.watch()))
                .collect(),
            trial: turn.map(|turn| turn.trial.clone()),
            exclusive: self
                .models
                .iter()
                .filter(|(_, it)| it.is_exclusive)
                .map(|(model, _)| model.clone())
                .collect(),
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

    /// The models of a rollout.
    pub(super) fn members(&mut self, id: u64) -> impl Iterator<Item = (&String, &mut Deployment)> {
        self.models
            .iter_mut()
            .filter(move |(_, it)| it.rollout.as_ref().is_some_and(|rollout| rollout.id == id))
    }

    /// Pods remember results by id. A plain counter would repeat ids after a database restore.
    pub(super) fn next_id(&mut self, now: UnixMillis) -> u64 {
        self.last_rollout = now.0.max(self.last_rollout + 1);
        self.last_rollout
    }

    /// Ends a rollout, which orders every pod back to the stable versions.
    pub(super) fn abort(&mut self, id: u64, pod: Option<&str>, failure: &Failure) -> Vec<Event> {
        if let Some(turn) = &mut self.turn {
            turn.trial.cancelled |= turn.trial.rollout == id;
        }
        let events = self.members(id).filter_map(|(model, deployment)| {
            let rollout = deployment.rollout.take()?;
            if !rollout.is_rollback {
                deployment.reject(rollout.version);
            }
            deployment.failed = Some(FailedRollout {
                version: rollout.version,
                pod: pod.map(str::to_owned),
                failure: failure.clone(),
            });
            Some(Event {
                failure: Some(failure.clone()),
                ..rollout.event(EventKind::RolledBack, model, pod)
            })
        });
        events.collect()
    }
}

impl Deployment {
    pub(super) fn reject(&mut self, version: u64) {
        if self.rejected.len() >= REJECTED_MAX {
            self.rejected.pop_first();
        }
        self.rejected.insert(version);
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
            canary: None,
        }
    }

    const fn watch(&self) -> Watch {
        Watch {
            rollout: self.id,
            version: self.version,
            policy: self.policy,
            is_rollback: self.is_rollback,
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
        write!(formatter, "{} version {}: ", self.model, self.version)?;
        match self.canary {
            Some(change) => write!(formatter, "{change}")?,
            None => formatter.write_str(what)?,
        }
        if let Some(pod) = &self.pod {
            write!(formatter, " on pod {pod}")?;
        }
        self.failure
            .iter()
            .try_for_each(|failure| write!(formatter, " ({failure})"))
    }
}
