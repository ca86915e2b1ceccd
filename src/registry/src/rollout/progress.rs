//! How pods' reports advance a rollout.

use std::fmt;

use quorate_model::UnixMillis;
use serde::{Deserialize, Serialize};

use super::pool::Turn;
use super::{Cause, Event, EventKind, Failure, Outcome, Pod, Pool, Report, Rollout, RolloutError, Trial, TrialResult};

/// An idle pool stores an unchanged report only this often, to keep the binary log small.
const HEARTBEAT_MS: u64 = 5_000;
/// A pod that is silent this long has left the pool. The kubelet restarts a killed syncer well within it.
pub(super) const EXPIRY_MS: u64 = 30_000;
/// Bounds the pool's row.
pub(super) const PODS_MAX: usize = 256;

/// What a rollout is waiting for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Waiting {
    /// The rollout of this other model comes first.
    Queued(String),
    /// No syncer with a running Triton reports.
    NoPods,
    /// This pod is running its trial.
    Trial(String),
    /// This pod is next, but is the only ready one.
    OnlyReadyPod(String),
    /// The next report of this pod.
    Report(String),
}

impl Pod {
    /// Whether the pod reported recently enough for its report to be shown as current.
    #[must_use]
    pub fn is_live(&self, now: UnixMillis) -> bool {
        self.age_ms(now) < EXPIRY_MS
    }

    fn age_ms(&self, now: UnixMillis) -> u64 {
        // A failover can move the database's clock backwards.
        now.0.abs_diff(self.seen.0)
    }
}

impl Pool {
    /// Stores a pod's report and advances the running rollout.
    ///
    /// # Errors
    /// If the pod is new and the pool is full.
    pub fn report(&mut self, pod: &str, report: Report, now: UnixMillis) -> Result<Vec<Event>, RolloutError> {
        let is_idle = self.turn.is_none() && self.running().is_none();
        match self.pods.get(pod) {
            Some(known) if is_idle && known.report == report && known.age_ms(now) < HEARTBEAT_MS => {
                return Ok(Vec::new());
            }
            None if self.live_pods(now).count() >= PODS_MAX => return Err(RolloutError::TooManyPods(PODS_MAX)),
            _ => {}
        }
        let elapsed = now.0.saturating_sub(self.last_report.0).min(HEARTBEAT_MS);
        self.last_report = now;
        self.pods.values_mut().for_each(|pod| pod.silent_ms += elapsed);
        self.highest.merge(&report.highest);
        let result = report.trial.clone();
        self.pods.insert(
            pod.to_owned(),
            Pod {
                report,
                seen: now,
                silent_ms: 0,
            },
        );

        let mut events = Vec::from_iter(result.and_then(|result| self.finish_trial(pod, result)));
        events.extend(self.expire_pods());
        events.extend(self.complete());
        events.extend(self.start_trial(pod, now));
        Ok(events)
    }

    /// Whether `model` has no rollout and every running Triton serves its stable version.
    #[must_use]
    pub fn is_settled(&self, model: &str, now: UnixMillis) -> bool {
        self.models.get(model).is_none_or(|deployment| {
            let mut running = self.live_pods(now).filter(|pod| pod.report.triton_up);
            deployment.rollout.is_none()
                && running.all(|pod| pod.report.serving.get(model).copied() == deployment.stable)
        })
    }

    /// What the rollout of `model` is waiting for, if there is one.
    #[must_use]
    pub fn waiting(&self, model: &str, now: UnixMillis) -> Option<Waiting> {
        self.models.get(model)?.rollout.as_ref()?;
        let (running, rollout) = self.running()?;
        if running != model {
            return Some(Waiting::Queued(running.to_owned()));
        }
        let next = self.remaining(rollout).next();
        Some(match (&self.turn, next) {
            _ if self.live_pods(now).next().is_none() => Waiting::NoPods,
            (Some(turn), _) => Waiting::Trial(turn.pod.clone()),
            (None, Some(pod)) if self.can_lose(pod, |other| other.is_live(now)) => Waiting::Report(pod.to_owned()),
            (None, Some(pod)) => Waiting::OnlyReadyPod(pod.to_owned()),
            (None, None) => Waiting::NoPods,
        })
    }

    fn live_pods(&self, now: UnixMillis) -> impl Iterator<Item = &Pod> {
        self.pods.values().filter(move |pod| pod.is_live(now))
    }

    /// The oldest rollout, with its model. The others are queued.
    fn running(&self) -> Option<(&str, &Rollout)> {
        let rollouts = self
            .models
            .iter()
            .filter_map(|(model, deployment)| Some((model.as_str(), deployment.rollout.as_ref()?)));
        rollouts.min_by_key(|(_, rollout)| rollout.id)
    }

    /// The pods that still need a trial. A Triton that is down loads the stable version when it returns.
    fn remaining<'a>(&'a self, rollout: &'a Rollout) -> impl Iterator<Item = &'a str> {
        let pods = self
            .pods
            .iter()
            .filter(|(name, pod)| pod.report.triton_up && !rollout.passed.contains(*name));
        pods.map(|(name, _)| name.as_str())
    }

    /// Whether a crash of `name` is acceptable: it takes no traffic, another pod can take it, or there is no other pod.
    fn can_lose(&self, name: &str, is_current: impl Fn(&Pod) -> bool) -> bool {
        self.pods.len() == 1
            || self.pods.get(name).is_some_and(|pod| !pod.report.ready)
            || self
                .pods
                .iter()
                .any(|(other, pod)| other != name && pod.report.ready && is_current(pod))
    }

    fn finish_trial(&mut self, pod: &str, result: TrialResult) -> Option<Event> {
        self.turn
            .take_if(|turn| turn.pod == pod && turn.trial.rollout == result.rollout);
        let model = self
            .running()
            .filter(|(_, rollout)| rollout.id == result.rollout)?
            .0
            .to_owned();
        match result.outcome {
            Outcome::Failed(failure) => self.abort(&model, Some(pod), failure),
            Outcome::Passed => {
                let rollout = self.models.get_mut(&model)?.rollout.as_mut()?;
                let is_new = rollout.passed.insert(pod.to_owned());
                is_new.then(|| rollout.event(EventKind::PodPassed, &model, Some(pod)))
            }
        }
    }

    /// Removes silent pods. If one had loaded the candidate, the candidate may have killed it, so no other pod gets it.
    fn expire_pods(&mut self) -> Option<Event> {
        self.pods.retain(|_, pod| pod.silent_ms < EXPIRY_MS);
        let turn = self.turn.take_if(|turn| !self.pods.contains_key(&turn.pod));
        let (model, rollout) = self.running()?;
        let in_trial = turn
            .filter(|turn| turn.trial.rollout == rollout.id)
            .map(|turn| turn.pod);
        let lost = in_trial.or_else(|| rollout.passed.iter().find(|pod| !self.pods.contains_key(*pod)).cloned())?;
        let model = model.to_owned();
        let detail = format!("no report for {} s; check the pod, then deploy again", EXPIRY_MS / 1000);
        self.abort(&model, Some(&lost), Failure::new(Cause::PodLost, detail))
    }

    fn complete(&mut self) -> Option<Event> {
        let (model, rollout) = self.running()?;
        if self.turn.is_some() || rollout.passed.is_empty() || self.remaining(rollout).next().is_some() {
            return None;
        }
        let event = rollout.event(EventKind::Completed, model, None);
        let deployment = self.models.get_mut(&event.model)?;
        deployment.rollout = None;
        let replaced = deployment.stable.replace(event.version);
        deployment.previous = replaced
            .or(deployment.previous)
            .filter(|version| *version != event.version);
        Some(event)
    }

    /// Only the reporting pod can get the turn, so a pod that is already gone never holds it.
    fn start_trial(&mut self, pod: &str, now: UnixMillis) -> Option<Event> {
        let (model, rollout) = self.running()?;
        let is_current = |other: &Pod| other.seen >= rollout.started && other.age_ms(now) < HEARTBEAT_MS;
        if self.turn.is_some() || !self.remaining(rollout).any(|name| name == pod) || !self.can_lose(pod, is_current) {
            return None;
        }
        let event = rollout.event(EventKind::PodStarted, model, Some(pod));
        let trial = Trial {
            rollout: rollout.id,
            model: model.to_owned(),
            version: rollout.version,
            cancelled: false,
        };
        self.turn = Some(Turn {
            pod: pod.to_owned(),
            trial,
        });
        Some(event)
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Queued(model) => write!(formatter, "queued behind the rollout of {model}"),
            Self::NoPods => write!(
                formatter,
                "no running Triton reports to this pool; check the pool's name and its syncers"
            ),
            Self::Trial(pod) => write!(formatter, "loading and checking on pod {pod}"),
            Self::OnlyReadyPod(pod) => write!(formatter, "pod {pod} is the only ready pod; waiting for a second one"),
            Self::Report(pod) => write!(formatter, "waiting for pod {pod}"),
        }
    }
}
