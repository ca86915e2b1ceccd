//! Compares a new version with the one on other pods. After a trial, this goes on until the rollout ends, which for a
//! canary can take days.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::inference::{Comparison, Fault, Tolerance, compare};
use quorate_model::Moment;
use tokio::time::sleep;
use tracing::warn;

use super::context::Context;
use super::probe::Parts;
use super::state::{Action, ModelVersion, State};
use crate::rollout::{CanaryCalls, Cause, Failure, Watch};

/// How long a new version may leave calls unanswered. Some backends compile a model at its first call.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);
const INTERVAL: Duration = Duration::from_secs(1);

/// For each watched model, the served models whose calls reach it, with their calls before its present version.
type Reach = BTreeMap<String, (Watch, BTreeMap<String, Comparison>)>;

pub(super) async fn run(context: &Context) {
    let mut reach = Reach::new();
    loop {
        sleep(INTERVAL).await;
        update_reach(context, &mut reach).await;
        for (rollout, failure) in context.read(|state| rejections(state, &reach, Clock.now())) {
            warn!("rollout stopped: {failure}");
            context.update(|state| drop(state.saved.rejections.insert(rollout, failure)));
        }
        context.update(|state| {
            let canaries = reach.iter().filter(|(_, (watch, _))| watch.policy.canary.is_some());
            let totals = canaries.map(|(model, (_, callers))| {
                let mut total = Comparison::default();
                calls(state, callers).for_each(|(_, calls)| total.add(&calls));
                let (canary, stable) = (total.own.all, total.peers.all);
                (model.clone(), CanaryCalls { canary, stable })
            });
            state.canaries = totals.collect();
        });
    }
}

/// A router counts the call of an ensemble under the ensemble's name, whichever member fails it.
async fn update_reach(context: &Context, reach: &mut Reach) {
    let (mut watched, serving) = context.read(|state| (state.saved.watched.clone(), state.serving()));
    watched.retain(|model, watch| serving.get(model) == Some(&watch.version));
    reach.retain(|model, (old, _)| watched.get(model).is_some_and(|new| new.rollout == old.rollout));
    if watched.is_empty() {
        return;
    }
    for caller in ModelVersion::all(serving) {
        let parts = Parts::of(context, &caller).await;
        for part in parts.iter().flat_map(|parts| parts.0.keys()) {
            let Some(&watch) = watched.get(&part.model) else {
                continue;
            };
            let (known, callers) = reach.entry(part.model.clone()).or_default();
            *known = watch;
            // The model's own counts began with its load.
            let earlier = context.read(|state| state.routers.calls.get(&caller.model).copied());
            let earlier = earlier.filter(|_| *part != caller).unwrap_or_default();
            callers.entry(caller.model.clone()).or_insert(earlier);
        }
    }
}

fn calls<'a>(
    state: &'a State,
    callers: &'a BTreeMap<String, Comparison>,
) -> impl Iterator<Item = (&'a String, Comparison)> {
    callers.iter().map(|(caller, earlier)| {
        let all = state.routers.calls.get(caller).copied().unwrap_or_default();
        (caller, all.since(earlier))
    })
}

/// The rollouts whose version has passed here, and is now clearly worse than the other.
fn rejections(state: &State, reach: &Reach, now: Moment) -> Vec<(u64, Failure)> {
    let is_in_trial = |rollout| {
        let mut running = state.running.iter();
        running.any(|action| matches!(action, Action::RunTrial(trial) if trial.rollout == rollout))
    };
    let watched = reach.values().filter(|(watch, _)| {
        !watch.is_trusted() && !is_in_trial(watch.rollout) && !state.saved.rejections.contains_key(&watch.rollout)
    });
    let found = watched.filter_map(|(watch, callers)| {
        let detail = calls(state, callers).find_map(|(caller, calls)| {
            against_peers(caller, &calls, Tolerance::VERSION).or_else(|| ejection(state, caller, PATIENCE, now))
        })?;
        Some((watch.rollout, Failure::new(Cause::ErrorRate, detail)))
    });
    found.collect()
}

/// Describes how a model's like traffic was worse here than on other pods, if it was.
pub(super) fn against_peers(model: &str, calls: &Comparison, tolerance: Tolerance) -> Option<String> {
    let (own, peers) = (calls.own.alike, calls.peers.alike);
    Some(match compare(own, peers, tolerance)? {
        Fault::Errors => format!(
            "{} of {} requests to `{model}` failed, against {} of {} on other pods; see Triton's log. If that is intended, use --accept-errors",
            own.failed, own.calls, peers.failed, peers.calls
        ),
        Fault::Latency => format!(
            "requests to `{model}` took {:.1?}, against {:.1?} on other pods. If that is intended, use --accept-errors",
            own.latency()?,
            peers.latency()?
        ),
    })
}

/// Describes why a router avoids this pod for a model, if one does.
pub(super) fn ejection(state: &State, model: &str, patience: Duration, now: Moment) -> Option<String> {
    Some(match state.routers.fault(model, patience, now)? {
        Fault::Errors => format!("`{model}` fails requests that other pods answer; see Triton's log"),
        Fault::Latency => format!("requests to `{model}` hang, while other pods answer them"),
    })
}
