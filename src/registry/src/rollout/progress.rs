//! How pods' reports advance a rollout.

use std::fmt;

use quorate_model::UnixMillis;
use serde::{Deserialize, Serialize};

use super::pool::Turn;
use super::{
    CanaryChange, Cause, Event, EventKind, Failure, Outcome, Pod, Pool, Report, Rollout, RolloutError, Strategy, Trial,
    TrialResult, Versions,
};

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
    /// An operator's decision. This pod is the canary, with this percentage of the calls.
    Promotion(String, u8),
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
        let is_idle = self.turn.is_none() && self.rollouts().next().is_none();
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
        let (result, rejections) = (report.trial.clone(), report.rejections.clone());
        self.pods.insert(
            pod.to_owned(),
            Pod {
                report,
                seen: now,
                silent_ms: 0,
            },
        );

        let skipped = self.skip_if_down(pod);
        let mut events = result
            .filter(|result| Some(result.rollout) != skipped)
            .map(|result| self.finish_trial(pod, result, now))
            .unwrap_or_default();
        for TrialResult { rollout, outcome } in rejections {
            if let Outcome::Failed(failure) = outcome {
                events.extend(self.abort(rollout, Some(pod), &failure));
            }
        }
        events.extend(self.expire_pods());
        events.extend(self.watch_canaries());
        events.extend(self.complete().unwrap_or_default());
        events.extend(self.start_trial(pod, now).unwrap_or_default());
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
        let own = self.models.get(model)?.rollout.as_ref()?;
        if let Some((pod, percent)) = own.canary() {
            return Some(Waiting::Promotion(
                pod.to_owned(),
                if own.is_alone { 100 } else { percent },
            ));
        }
        let (running, rollout) = self.running()?;
        if rollout.id != own.id {
            return Some(Waiting::Queued(running.to_owned()));
        }
        let next = self.remaining(rollout).next();
        Some(match (&self.turn, next) {
            _ if self.live_pods(now).next().is_none() => Waiting::NoPods,
            (Some(turn), _) => Waiting::Trial(turn.pod.clone()),
            (None, Some(pod)) if rollout.is_rollback || self.can_test(rollout, pod, |other| other.is_live(now)) => {
                Waiting::Report(pod.to_owned())
            }
            (None, Some(pod)) => Waiting::OnlyReadyPod(pod.to_owned()),
            (None, None) => Waiting::NoPods,
        })
    }

    fn live_pods(&self, now: UnixMillis) -> impl Iterator<Item = &Pod> {
        self.pods.values().filter(move |pod| pod.is_live(now))
    }

    pub(super) fn rollouts(&self) -> impl Iterator<Item = (&str, &Rollout)> {
        self.models
            .iter()
            .filter_map(|(model, deployment)| Some((model.as_str(), deployment.rollout.as_ref()?)))
    }

    /// The oldest rollback or else the oldest rollout, with one of its models. The others are queued, or have a canary.
    fn running(&self) -> Option<(&str, &Rollout)> {
        self.rollouts()
            .filter(|(_, rollout)| rollout.canary().is_none())
            .min_by_key(|(_, rollout)| (!rollout.is_rollback, rollout.started, rollout.id))
    }

    fn candidates(&self, id: u64) -> Versions {
        self.rollouts()
            .filter(|(_, it)| it.id == id)
            .map(|(model, it)| (model.to_owned(), it.version))
            .collect()
    }

    /// The pods that still need a trial. A Triton that is down loads the stable version when it returns.
    fn remaining<'a>(&'a self, rollout: &'a Rollout) -> impl Iterator<Item = &'a str> {
        let pods = self
            .pods
            .iter()
            .filter(|(name, pod)| pod.report.triton_up && !rollout.passed.contains(*name));
        pods.map(|(name, _)| name.as_str())
            .filter(|name| rollout.skipped.as_deref() != Some(name))
    }

    /// Whether a crash of `name` is acceptable: it takes no traffic, another pod can take it, or there is no other pod.
    fn can_test(&self, rollout: &Rollout, name: &str, is_current: impl Fn(&Pod) -> bool) -> bool {
        (self.pods.len() == 1 && rollout.policy.canary.is_none())
            || self.pods.get(name).is_some_and(|pod| !pod.report.ready)
            || self
                .pods
                .iter()
                .any(|(other, pod)| other != name && pod.report.ready && is_current(pod))
    }

    /// A rollback goes on without one pod whose Triton went down, because its version has worked before. Returns that rollback's id.
    fn skip_if_down(&mut self, pod: &str) -> Option<u64> {
        let (_, rollout) = self.running().filter(|(_, it)| it.is_rollback)?;
        let (id, report) = (rollout.id, &self.pods.get(pod)?.report);
        let is_own = |turn: &Turn| turn.pod == pod && turn.trial.rollout == id;
        let has_crashed = report.trial.as_ref().is_some_and(|it| {
            it.rollout == id && matches!(&it.outcome, Outcome::Failed(failure) if failure.cause == Cause::Crash)
        });
        let is_down = has_crashed || (!report.triton_up && self.turn.as_ref().is_some_and(is_own));
        let has_others = self.pods.iter().any(|(name, it)| name != pod && it.report.triton_up);
        if !has_others || !rollout.skipped.as_ref().map_or(is_down, |skipped| skipped == pod) {
            return None;
        }
        self.turn.take_if(|turn| is_own(turn));
        for rollout in self.members(id).filter_map(|(_, it)| it.rollout.as_mut()) {
            rollout.passed.remove(pod);
            rollout.skipped = Some(pod.to_owned());
        }
        Some(id)
    }

    fn finish_trial(&mut self, pod: &str, result: TrialResult, now: UnixMillis) -> Vec<Event> {
        let turn = self
            .turn
            .take_if(|turn| turn.pod == pod && turn.trial.rollout == result.rollout);
        let was_interrupted = turn.is_some_and(|turn| turn.trial.cancelled);
        match result.outcome {
            // A rollback took the turn. Under a new id, the pod runs the trial again.
            Outcome::Passed
            | Outcome::Failed(Failure {
                cause: Cause::Cancelled,
                ..
            }) if was_interrupted => {
                let id = self.next_id(now);
                self.members(result.rollout)
                    .filter_map(|(_, it)| it.rollout.as_mut())
                    .for_each(|rollout| rollout.id = id);
                Vec::new()
            }
            Outcome::Failed(failure) => self.abort(result.rollout, Some(pod), &failure),
            Outcome::Passed => {
                let events = self.members(result.rollout).filter_map(|(model, deployment)| {
                    let rollout = deployment.rollout.as_mut()?;
                    rollout.passed.insert(pod.to_owned()).then(|| Event {
                        canary: rollout.policy.canary.map(CanaryChange::Share),
                        ..rollout.event(EventKind::PodPassed, model, Some(pod))
                    })
                });
                events.collect()
            }
        }
    }

    /// Removes silent pods. If one had loaded a new version, that may have killed it, so no other pod gets it.
    fn expire_pods(&mut self) -> Vec<Event> {
        self.pods.retain(|_, pod| pod.silent_ms < EXPIRY_MS);
        let turn = self.turn.take_if(|turn| !self.pods.contains_key(&turn.pod));
        let lost = Vec::from_iter(
            self.rollouts()
                .filter(|(_, it)| !it.is_rollback)
                .filter_map(|(_, rollout)| {
                    let in_trial = turn
                        .iter()
                        .filter(|turn| turn.trial.rollout == rollout.id)
                        .map(|turn| &turn.pod);
                    Some((
                        rollout.id,
                        in_trial
                            .chain(&rollout.passed)
                            .find(|pod| !self.pods.contains_key(*pod))?
                            .clone(),
                    ))
                }),
        );
        let detail = format!("no report for {} s; check the pod, then deploy again", EXPIRY_MS / 1000);
        lost.iter()
            .flat_map(|(id, pod)| self.abort(*id, Some(pod), &Failure::new(Cause::PodLost, &detail)))
            .collect()
    }

    fn complete(&mut self) -> Option<Vec<Event>> {
        let (_, rollout) = self.running()?;
        if self.turn.is_some() || rollout.passed.is_empty() || self.remaining(rollout).next().is_some() {
            return None;
        }
        let (id, versions) = (rollout.id, self.candidates(rollout.id));
        let events = self.members(id).filter_map(|(model, deployment)| {
            let rollout = deployment.rollout.take()?;
            let replaced = deployment.stable.replace(rollout.version);
            deployment.previous = replaced
                .or(deployment.previous)
                .filter(|version| *version != rollout.version);
            deployment.group.clone_from(&versions);
            deployment.group.remove(model);
            deployment.rejected.remove(&rollout.version);
            if let Some(abandoned) = replaced.filter(|replaced| rollout.is_rollback || *replaced > rollout.version) {
                deployment.reject(abandoned);
            }
            Some(rollout.event(EventKind::Completed, model, None))
        });
        Some(events.collect())
    }

    /// Only the reporting pod can get the turn, so a pod that is already gone never holds it.
    fn start_trial(&mut self, pod: &str, now: UnixMillis) -> Option<Vec<Event>> {
        let (_, rollout) = self.running()?;
        let is_current = |other: &Pod| other.seen >= rollout.started && other.age_ms(now) < HEARTBEAT_MS;
        if self.turn.is_some()
            || !self.remaining(rollout).any(|name| name == pod)
            || !(rollout.is_rollback || self.can_test(rollout, pod, is_current))
        {
            return None;
        }
        let (id, mut with) = (rollout.id, self.candidates(rollout.id));
        let (model, version) = with.pop_first()?;
        let strategy = self
            .members(id)
            .map(|(_, it)| it.strategy)
            .find(|it| *it == Strategy::Recreate)
            .unwrap_or_default();
        self.turn = Some(Turn {
            pod: pod.to_owned(),
            trial: Trial {
                rollout: id,
                model,
                version,
                cancelled: false,
                with,
                strategy,
            },
        });
        let members = self.rollouts().filter(|(_, it)| it.id == id);
        Some(
            members
                .map(|(model, it)| it.event(EventKind::PodStarted, model, Some(pod)))
                .collect(),
        )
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
            Self::Promotion(pod, percent) => write!(
                formatter,
                "the canary on pod {pod} takes {percent} % of the calls; waiting for `quorate model promote` or `rollback`"
            ),
            Self::Report(pod) => write!(formatter, "waiting for pod {pod}"),
        }
    }
}
