//! One pod's step of a rollout. After a failure, the loader restores the ordered version as it would at any time.

use std::time::Duration;

use quorate_api::clock::Clock;
use tokio::time::sleep;
use tracing::{info, warn};

use super::context::Context;
use super::loader::{self, classify};
use super::observer::{self, POLL_INTERVAL};
use super::state::{ModelVersion, State};
use crate::rollout::{Cause, Failure, Outcome, Trial};
use crate::triton::Counts;

/// For the backend's clean-up.
const UNLOAD_TIMEOUT: Duration = Duration::from_secs(60);
/// Fewer failed requests never end a rollout.
const FAILURES_MIN: u64 = 3;
/// The accepted rise of the error rate.
const RATE_MARGIN: f64 = 0.01;
/// Standard deviations allowed for chance. Generous, because the counters are tested after every poll.
const DEVIATIONS: f64 = 4.0;

pub(super) async fn run(context: &Context, trial: &Trial) {
    info!(model = %trial.model, version = trial.version, "checking a new version");
    context.update(|state| state.start_trial(trial.rollout));
    context.save().await;
    let result = steps(context, trial).await;
    // The result ends this pod's turn, so the same report must say whether Triton survived.
    let index = observer::poll(context)
        .await
        .map_err(|error| classify(Cause::Crash, &error));
    let outcome = match result.and(index) {
        Ok(_) => {
            info!(model = %trial.model, version = trial.version, "checks passed");
            Outcome::Passed
        }
        Err(failure) => {
            warn!(model = %trial.model, version = trial.version, "{failure}");
            Outcome::Failed(failure)
        }
    };
    context.update(|state| state.finish_trial(trial.rollout, outcome));
}

async fn steps(context: &Context, trial: &Trial) -> Result<(), Failure> {
    check_samples(context, trial).await?;
    context.read(|state| state.check_trial(trial.rollout))?;
    // A model that is new to the pool has no counters.
    let baseline = context.triton.counts(&trial.model).await.unwrap_or_default();
    let before = context.read(State::serving);
    loader::serve(context, &ModelVersion::of(trial)).await?;
    context.read(|state| state.check_still_served(&before))?;
    watch(context, trial, baseline).await
}

/// Runs the samples under a temporary name, where no client's request reaches the version.
async fn check_samples(context: &Context, trial: &Trial) -> Result<(), Failure> {
    let version = ModelVersion::of(trial);
    let samples = context.disk(move |repository| repository.samples(&version)).await?;
    if samples.is_empty() {
        return Ok(());
    }
    let name = context.read(|state| state.candidate_name(trial.rollout));
    loader::load(context, &name, &ModelVersion::of(trial)).await?;
    for sample in samples {
        let response = tokio::select! {
            response = context.triton.infer(&name, sample.inputs.clone()) => response,
            failure = context.wait(|state| state.check_trial(trial.rollout).err()) => return Err(failure),
        };
        let response = response.map_err(|error| {
            Failure::new(
                classify(Cause::Sample, &error).cause,
                format!("{}: {error}", sample.label),
            )
        })?;
        sample
            .check(&response)
            .map_err(|difference| Failure::new(Cause::Sample, difference))?;
    }
    // Its memory must be free before the version is loaded again.
    if loader::remove(context, &name, UNLOAD_TIMEOUT).await? {
        return Ok(());
    }
    Err(Failure::new(
        Cause::Load,
        format!("the version did not unload within {} s", UNLOAD_TIMEOUT.as_secs()),
    ))
}

async fn watch(context: &Context, trial: &Trial, baseline: Counts) -> Result<(), Failure> {
    let end = Clock.now().after(Duration::from_secs(context.config.watch_s));
    loop {
        context.read(|state| state.check_trial(trial.rollout))?;
        let counts = context
            .triton
            .counts(&trial.model)
            .await
            .map_err(|error| classify(Cause::Crash, &error))?;
        if is_regression(baseline, counts) {
            let detail = format!(
                "{} of {} requests failed, against {} of {} before; see Triton's log",
                counts.failed, counts.total, baseline.failed, baseline.total
            );
            return Err(Failure::new(Cause::ErrorRate, detail));
        }
        if Clock.now() >= end {
            return Ok(());
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Compares with the old version, so that clients that always send some bad requests do not block every rollout.
fn is_regression(baseline: Counts, counts: Counts) -> bool {
    let rate = (baseline.failed as f64 / baseline.total.max(1) as f64 + RATE_MARGIN).min(1.0);
    let expected = counts.total as f64 * rate;
    counts.failed >= FAILURES_MIN && counts.failed as f64 > expected + DEVIATIONS * (expected * (1.0 - rate)).sqrt()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_rise_of_the_error_rate_is_a_regression() {
        let counts = |(failed, total)| Counts { total, failed };
        for (before, after, expected) in [
            ((0, 0), (0, 0), false),
            ((0, 0), (2, 2), false),
            ((0, 0), (3, 3), true),
            ((0, 1000), (10, 1000), false),
            ((0, 1000), (50, 1000), true),
            ((300, 1000), (6, 10), false),
            ((300, 1000), (60, 100), true),
            ((1000, 1000), (100, 100), false),
        ] {
            assert_eq!(
                is_regression(counts(before), counts(after)),
                expected,
                "{before:?} {after:?}"
            );
        }
    }
}
