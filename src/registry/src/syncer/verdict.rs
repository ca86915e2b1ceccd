//! Compares a new version with the one on other pods. After a trial, this goes on until the rollout ends, which for a
//! canary can take days.

use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::inference::{Comparison, Fault, Tolerance, compare};
use quorate_model::Moment;
use tokio::time::sleep;
use tracing::warn;

use super::context::Context;
use super::state::{Action, State};
use crate::rollout::{CanaryCalls, Cause, Failure};

/// How long a new version may leave calls unanswered. Some backends compile a model at its first call.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);
const INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn run(context: &Context) {
    loop {
        sleep(INTERVAL).await;
        for (rollout, failure) in context.read(|state| rejections(state, Clock.now())) {
            warn!("rollout stopped: {failure}");
            context.update(|state| drop(state.saved.rejections.insert(rollout, failure)));
        }
        context.update(|state| {
            let canaries = state
                .saved
                .watched
                .iter()
                .filter(|(_, watch)| watch.policy.canary.is_some());
            let calls = canaries.filter_map(|(model, _)| {
                let calls = state.routers.calls.get(model)?;
                Some((
                    model.clone(),
                    CanaryCalls {
                        canary: calls.own.all,
                        stable: calls.peers.all,
                    },
                ))
            });
            state.canaries = calls.collect();
        });
    }
}

/// The rollouts whose version has passed here, and is now clearly worse than the other.
fn rejections(state: &State, now: Moment) -> Vec<(u64, Failure)> {
    let is_in_trial = |rollout| {
        let mut running = state.running.iter();
        running.any(|action| matches!(action, Action::RunTrial(trial) if trial.rollout == rollout))
    };
    let watched = state.saved.watched.iter().filter(|(model, watch)| {
        !watch.is_trusted()
            && state.version_served(model) == Some(watch.version)
            && !is_in_trial(watch.rollout)
            && !state.saved.rejections.contains_key(&watch.rollout)
    });
    let found = watched.filter_map(|(model, watch)| {
        let calls = state.routers.calls.get(model).copied().unwrap_or_default();
        let detail =
            against_peers(model, &calls, Tolerance::VERSION).or_else(|| ejection(state, model, PATIENCE, now))?;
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
