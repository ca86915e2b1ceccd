//! Repairs a model that is clearly worse on this pod than on its peers.
//!
//! Inputs: the routers' ejections, and the results of a sample here and on other pods. Rule: an ejected model is
//! reloaded. If it then still fails a sample that a peer passes, Triton is restarted. Where the routers have too few
//! calls for a comparison, the samples decide on the reload too. Invariant: no client's request alone causes a restart.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_api::clock::Clock;
use quorate_api::inference::Outcomes;
use quorate_model::Moment;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tracing::warn;

use super::context::Context;
use super::probe::{self, Parts};
use super::restart;
use super::state::{Action, ModelVersion, State};
use crate::pbtxt;
use crate::samples::Sample;
use crate::triton::TritonError;

const INTERVAL: Duration = Duration::from_millis(500);
/// How long calls must hang before a reload.
const PATIENCE: Duration = Duration::from_secs(10);
/// Between two samples for one model.
const SAMPLE_PAUSE: Duration = Duration::from_secs(10);
/// A sample has failed after this long, unless the model has run other requests meanwhile.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(20);
/// The wait for a peer's sample.
const PEER_TIMEOUT: Duration = Duration::from_secs(10);
/// The pause between the reloads of a model doubles within these bounds, and starts again after twice the longest.
const RELOAD_PAUSE_MIN: Duration = Duration::from_secs(30);
const RELOAD_PAUSE_MAX: Duration = Duration::from_mins(10);

/// What has been done for one model.
#[derive(Debug, Clone, Copy, Default)]
struct History {
    /// The routed calls at the last look.
    calls: Outcomes,
    sampled: Option<Moment>,
    /// When it was last reloaded, and the pause after that.
    reloaded: Option<(Moment, Duration)>,
    /// The failure of a peer for which the sample was last run.
    answered: Option<u64>,
    is_busy: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Task {
    /// A router has ejected the pod.
    Reload,
    /// Calls fail or wait, or the last sample has failed.
    Sample,
    /// A peer fails its sample.
    Answer(u64),
}

pub(super) async fn run(context: &Context) {
    let (mut histories, mut tasks) = (BTreeMap::<ModelVersion, History>::new(), FuturesUnordered::new());
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some((version, history)) = tasks.next() => drop(histories.insert(version, history)),
            _ = ticks.tick() => {
                let kept = context.read(State::versions_to_keep);
                histories.retain(|version, history| history.is_busy || kept.contains(version));
                for version in ModelVersion::all(context.read(State::serving)) {
                    let history = histories.entry(version.clone()).or_default();
                    if let Some(task) = context.read(|state| history.next_task(state, &version, Clock.now())) {
                        tasks.push(Box::pin(perform(context, version, task, *history)));
                        history.is_busy = true;
                    }
                }
            }
        }
    }
}

impl History {
    fn next_task(&mut self, state: &State, version: &ModelVersion, now: Moment) -> Option<Task> {
        let model = &version.model;
        let calls = state.routers.calls.get(model).map(|it| it.own.all).unwrap_or_default();
        let latest = calls.since(std::mem::replace(&mut self.calls, calls));
        // A rollout judges its versions itself.
        let is_changing = state.running.iter().any(|it| matches!(it, Action::RunTrial(_)));
        if self.is_busy || is_changing || state.broken.contains(model) || state.wanted(model) != Some(version.version) {
            return None;
        }
        if self.may_reload(now) && state.routers.fault(model, PATIENCE, now).is_some() {
            return Some(Task::Reload);
        }
        if let Some(&id) = state
            .routers
            .peer_samples
            .failed
            .get(model)
            .filter(|id| self.answered != Some(**id))
        {
            return Some(Task::Answer(id));
        }
        let is_suspect = (latest.failed > 0 && latest.failed == latest.calls)
            || state.routers.standings(model, now).any(|it| it.is_stalled)
            || state.samples.failed.contains_key(model);
        (is_suspect && self.sampled.is_none_or(|at| now.since(at) >= SAMPLE_PAUSE)).then_some(Task::Sample)
    }

    fn may_reload(&self, now: Moment) -> bool {
        self.reloaded.is_none_or(|(at, pause)| now.since(at) >= pause)
    }

    fn note_reload(&mut self, now: Moment) {
        let recent = self.reloaded.filter(|(at, _)| now.since(*at) < RELOAD_PAUSE_MAX * 2);
        self.reloaded = Some((
            now,
            recent.map_or(RELOAD_PAUSE_MIN, |(_, pause)| RELOAD_PAUSE_MAX.min(pause * 2)),
        ));
    }
}

async fn perform(
    context: &Context,
    version: ModelVersion,
    task: Task,
    mut history: History,
) -> (ModelVersion, History) {
    let model = &version.model;
    if let Task::Answer(id) = task {
        history.answered = Some(id);
    } else {
        history.sampled = Some(Clock.now());
    }
    let Some(parts) = Parts::of(context, &version).await else {
        return (version, history);
    };
    // While a part has another version than on the other pods, a difference says nothing about this pod.
    let is_changing = |state: &State| {
        let mut parts = parts.0.keys();
        parts.any(|it| state.saved.watched.contains_key(&it.model) || state.wanted(&it.model) != Some(it.version))
    };
    if context.read(is_changing) {
        return (version, history);
    }
    let suspect = Suspect {
        context,
        version: &version,
        parts: &parts,
    };
    match task {
        Task::Answer(id) => {
            if suspect.passes(true).await == Some(true) {
                context.update(|state| _ = state.samples.passed.insert(model.clone(), id));
            }
        }
        Task::Sample if !suspect.is_worse_than_peer(false).await || !history.may_reload(Clock.now()) => {}
        Task::Sample | Task::Reload => {
            warn!(%model, "the model is clearly worse here than on other pods; reloading it");
            suspect.reload().await;
            history.note_reload(Clock.now());
            if suspect.is_worse_than_peer(true).await {
                Box::pin(restart::run(context, model)).await;
            }
        }
    }
    (version, history)
}

/// The model under repair.
struct Suspect<'a> {
    context: &'a Context,
    version: &'a ModelVersion,
    parts: &'a Parts,
}

impl Suspect<'_> {
    /// An ensemble runs nothing itself, so its members are reloaded.
    async fn reload(&self) {
        let context = self.context;
        let members = self
            .parts
            .0
            .iter()
            .filter(|(_, config)| pbtxt::steps(config).next().is_none());
        for (member, _) in members {
            context.update(|state| _ = state.broken.insert(member.model.clone()));
            let ended = context
                .wait(|state| (!state.broken.contains(&member.model) || state.cannot_reload(member)).then_some(()));
            let _elapsed = timeout(Duration::from_secs(context.config.load_timeout_s), ended).await;
            // The old instance may still be better than none.
            context.update(|state| state.reloaded(&member.model));
        }
        if self.parts.0.len() > 1 {
            context.update(|state| {
                state.broken.insert(self.version.model.clone());
                state.reloaded(&self.version.model);
            });
        }
    }

    /// Runs the sample, and publishes a failure. Returns whether a peer then passes its sample.
    async fn is_worse_than_peer(&self, may_use_zeros: bool) -> bool {
        let (context, model, id) = (self.context, &self.version.model, rand::random::<u64>());
        let had_failed = context.read(|state| state.samples.failed.contains_key(model));
        match self.passes(may_use_zeros || had_failed).await {
            None => return false,
            Some(true) => {
                context.update(|state| _ = state.samples.failed.remove(model));
                return false;
            }
            Some(false) => context.update(|state| _ = state.samples.failed.insert(model.clone(), id)),
        }
        let passed = context.wait(|state| (state.routers.peer_samples.passed.get(model) == Some(&id)).then_some(()));
        let is_worse = timeout(PEER_TIMEOUT, passed).await.is_ok();
        // Many a model fails on zeros.
        if !is_worse && self.first_sample().await.is_none() {
            context.update(|state| _ = state.samples.failed.remove(model));
        }
        is_worse
    }

    /// The response cache would answer a sample without running the model.
    async fn first_sample(&self) -> Option<Sample> {
        let samples = probe::samples(self.context, self.version).await.ok()?;
        samples.into_iter().next().filter(|_| !self.parts.is_cached())
    }

    /// Whether the model answers its first sample. `None` if it has none, must not be probed, or is only busy.
    async fn passes(&self, may_use_zeros: bool) -> Option<bool> {
        let (context, model) = (self.context, &self.version.model);
        self.parts.may_probe().then_some(())?;
        let sample = match self.first_sample().await {
            Some(sample) => sample,
            None if may_use_zeros => probe::zeros(context, model, self.parts).await?,
            None => return None,
        };
        let executions = async || Some(context.triton.statistics().await.ok()?.get(model)?.executions);
        let before = executions().await?;
        match timeout(SAMPLE_TIMEOUT, probe::send(context, model, &sample)).await {
            Ok(Ok(_)) => Some(true),
            Ok(Err((_, error))) if error.known().is_some() => None,
            Ok(Err((_, TritonError::Refused(_)))) => Some(false),
            Ok(Err((_, TritonError::Connection(_)))) => None,
            Ok(Err((_, TritonError::Timeout(_)))) | Err(_) => (executions().await? == before).then_some(false),
        }
    }
}
