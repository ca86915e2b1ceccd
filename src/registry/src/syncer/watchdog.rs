//! Finds the models whose Python worker has died. Triton keeps them ready, and fails each of their requests after a second.
//!
//! Triton's counters or a router raise a suspicion. Only the syncer's own probe confirms it, so no request of a client causes a reload.
//! A model that must not be probed needs both the counters and a router's report.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_api::inference::dead_worker;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tracing::warn;

use super::context::Context;
use super::probe::{self, Parts};
use super::state::{ModelVersion, State};
use crate::pbtxt;
use crate::rollout::Versions;
use crate::triton::{Statistics, TritonError};

const INTERVAL: Duration = Duration::from_secs(1);
/// A little less than Triton waits for a worker's heartbeat.
const HEARTBEAT_WAIT: Duration = Duration::from_millis(900);
/// The instances of a model take turns, and only one of them may be dead.
const PROBES: usize = 8;
/// Between two examinations of one model.
const PAUSE: Duration = Duration::from_secs(5);

/// Why a model is examined.
#[derive(Debug, Clone, Copy, Default)]
struct Signs {
    /// Its requests have failed after a wait, without running.
    in_counters: bool,
    /// A router has seen the error of a dead worker. A model can forge it.
    in_errors: bool,
}

/// The counters at the last look: Triton's, and the calls that it declined according to the routers.
type Earlier = BTreeMap<String, (Statistics, u64)>;

pub(super) async fn run(context: &Context) {
    let (mut earlier, mut examined, mut probes) = (BTreeMap::new(), BTreeSet::new(), FuturesUnordered::new());
    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            Some(model) = probes.next() => drop(examined.remove(&model)),
            _ = ticks.tick() => {
                for (suspect, signs) in suspects(context, &mut earlier).await {
                    if examined.insert(suspect.model.clone()) {
                        probes.push(Box::pin(examine(context, suspect, signs)));
                    }
                }
            }
        }
    }
}

async fn suspects(context: &Context, earlier: &mut Earlier) -> Vec<(ModelVersion, Signs)> {
    let Ok(current) = context.triton.statistics().await else {
        return Vec::new();
    };
    let (mut signs, serving) = (BTreeMap::<String, Signs>::new(), context.read(State::serving));
    context.update(|state| {
        let before = std::mem::take(earlier);
        for (model, now) in current {
            let declined = state.routers.calls.get(&model).map_or(0, |it| it.own.declined);
            let (statistics, declined_before) = before.get(&model).copied().unwrap_or_default();
            // A request that times out in the queue looks the same.
            if declined == declined_before && fails_without_running(statistics, now) {
                signs.entry(model.clone()).or_default().in_counters = true;
            }
            earlier.insert(model, (now, declined));
        }
        for (called, instance) in std::mem::take(&mut state.routers.dead_workers) {
            signs
                .entry(owner(&instance, &serving).unwrap_or(called))
                .or_default()
                .in_errors = true;
        }
        signs.retain(|model, _| !state.broken.contains(model) && state.wanted(model).is_some());
    });
    let versions = ModelVersion::all(serving);
    versions
        .filter_map(|version| signs.remove(&version.model).map(|signs| (version, signs)))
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
async fn examine(context: &Context, suspect: ModelVersion, signs: Signs) -> String {
    let serving = context.read(State::serving);
    // An ensemble has no worker, and its members are suspected on their own.
    let Some(parts) = Parts::of(context, &suspect).await.filter(|parts| parts.0.len() == 1) else {
        return suspect.model;
    };
    let dead = if parts.may_probe() {
        let instance = probe(context, &suspect, &parts).await;
        instance.map(|instance| owner(&instance, &serving).unwrap_or_else(|| suspect.model.clone()))
    } else if signs.in_counters && signs.in_errors {
        Some(suspect.model.clone())
    } else {
        return suspect.model;
    };
    if let Some(model) = dead {
        warn!(%model, "a Python worker has died; check the pod's memory");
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
async fn probe(context: &Context, suspect: &ModelVersion, parts: &Parts) -> Option<String> {
    let groups = pbtxt::values(parts.0.get(suspect)?, &["instance_group"]);
    let is_single =
        |group: &&str| pbtxt::values(group, &["count"]) == ["1"] && pbtxt::values(group, &["kind"]) == ["KIND_CPU"];
    let probes = if groups.len() == 1 && groups.iter().all(is_single) {
        1
    } else {
        PROBES
    };
    for _ in 0..probes {
        let zeros = probe::zeros(context, &suspect.model, parts).await?;
        match probe::send(context, &suspect.model, &zeros).await {
            Ok(_) => {}
            Err((_, error)) if error.known().is_some() => return None,
            Err((_, TritonError::Refused(message))) => {
                if let Some(instance) = dead_worker(&message) {
                    return Some(instance.to_owned());
                }
            }
            Err((_, TritonError::Connection(_) | TritonError::Timeout(_))) => return None,
        }
    }
    None
}
