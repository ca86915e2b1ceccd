//! Finds the models whose Python worker has died. Triton keeps them ready, and fails each of their requests after a second.
//!
//! Triton's counters or a router raise a suspicion. Only the syncer's own probe confirms it, so no request of a client causes a reload.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_api::inference::dead_worker;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tracing::warn;

use super::context::Context;
use super::state::{ModelVersion, State};
use crate::pbtxt;
use crate::rollout::Versions;
use crate::samples::synthetic;
use crate::triton::Statistics;

const INTERVAL: Duration = Duration::from_secs(1);
/// A little less than Triton waits for a worker's heartbeat.
const HEARTBEAT_WAIT: Duration = Duration::from_millis(900);
/// The instances of a model take turns, and only one of them may be dead.
const PROBES: usize = 8;
/// Between two examinations of one model.
const PAUSE: Duration = Duration::from_secs(5);

pub(super) async fn run(context: &Context) {
    let (mut earlier, mut examined, mut probes) = (BTreeMap::new(), BTreeSet::new(), FuturesUnordered::new());
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some(model) = probes.next() => drop(examined.remove(&model)),
            _ = ticks.tick() => {
                for suspect in suspects(context, &mut earlier).await {
                    if examined.insert(suspect.model.clone()) {
                        probes.push(Box::pin(examine(context, suspect)));
                    }
                }
            }
        }
    }
}

async fn suspects(context: &Context, earlier: &mut BTreeMap<String, Statistics>) -> Vec<ModelVersion> {
    let Ok(current) = context.triton.statistics().await else {
        return Vec::new();
    };
    let stalled = current
        .iter()
        .filter(|(model, now)| fails_without_running(earlier.get(*model).copied().unwrap_or_default(), **now));
    let (mut names, serving) = (
        BTreeSet::from_iter(stalled.map(|(model, _)| model.clone())),
        context.read(State::serving),
    );
    *earlier = current;
    context.update(|state| {
        let reported = std::mem::take(&mut state.routers.dead_workers);
        names.extend(
            reported
                .into_iter()
                .map(|(called, instance)| owner(&instance, &serving).unwrap_or(called)),
        );
        names.retain(|model| !state.broken.contains(model) && state.wanted(model).is_some());
    });
    ModelVersion::all(serving)
        .filter(|it| names.contains(&it.model))
        .collect()
}

/// A bad request is rejected at once, or it runs the model.
fn fails_without_running(before: Statistics, now: Statistics) -> bool {
    let failures = u32::try_from(now.requests.failed.saturating_sub(before.requests.failed)).unwrap_or(u32::MAX);
    let mean = now.failed_for.saturating_sub(before.failed_for).checked_div(failures);
    now.executions == before.executions && mean >= Some(HEARTBEAT_WAIT)
}

/// Triton names an instance `MODEL_GROUP_INDEX` or `MODEL_GROUP`, unless its group has a name.
fn owner(instance: &str, serving: &Versions) -> Option<String> {
    let (group, _) = instance.rsplit_once('_')?;
    let names = group
        .rsplit_once('_')
        .filter(|(_, number)| number.parse::<u32>().is_ok())
        .map(|(model, _)| model);
    names
        .into_iter()
        .chain([group])
        .find(|model| serving.contains_key(*model))
        .map(str::to_owned)
}

/// Returns the model's name when it may be examined again.
async fn examine(context: &Context, suspect: ModelVersion) -> String {
    let serving = context.read(State::serving);
    if let Some(instance) = probe(context, &suspect).await {
        let model = owner(&instance, &serving).unwrap_or_else(|| suspect.model.clone());
        warn!(%model, %instance, "a Python worker has died; check the pod's memory");
        context.update(|state| {
            if state.version_served(&model) == serving.get(&model).copied() {
                state.broken.insert(model);
            }
        });
    }
    sleep(PAUSE).await;
    suspect.model
}

/// The dead instance, if a probe meets one.
async fn probe(context: &Context, suspect: &ModelVersion) -> Option<String> {
    let version = suspect.clone();
    let config = context.disk(move |repository| repository.config(&version)).await.ok()?;
    // An ensemble has no worker, and its members are suspected on their own.
    if pbtxt::steps(&config).next().is_some() {
        return None;
    }
    let is_cached = !pbtxt::values(&config, &["response_cache", "enable"]).is_empty();
    let inputs = context.triton.inputs(&suspect.model).await.ok()?;
    for _ in 0..PROBES {
        let inputs = synthetic::fill(inputs.clone(), is_cached.then(rand::random))?;
        let sequence = rand::random_range(1 << 30..1 << 31);
        if let Some(instance) = dead_worker(&context.triton.probe(&suspect.model, inputs, sequence).await?) {
            return Some(instance.to_owned());
        }
    }
    None
}
