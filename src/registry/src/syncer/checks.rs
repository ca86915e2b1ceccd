//! The checks of a trial: the new versions' samples, and that no model on the pod works less well than before.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::inference::Counts;
use tokio::time::{sleep, timeout};

use super::context::Context;
use super::observer::POLL_INTERVAL;
use super::state::{ModelVersion, State};
use super::step::classify;
use crate::rollout::{Cause, Failure, Versions};
use crate::samples::Sample;

/// Fewer failed requests never end a rollout.
const FAILURES_MIN: u64 = 3;
/// The accepted rise of the error rate.
const RATE_MARGIN: f64 = 0.01;
/// Standard deviations allowed for chance. Generous, because the counters are tested after every poll.
const DEVIATIONS: f64 = 4.0;
/// Another model whose sample takes longer before the change is left out.
const OTHER_SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Triton counts the requests of all clients, but only the routers see the errors that a Python model returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Triton,
    Routers,
}

type Counters = BTreeMap<(String, Source), Counts>;

/// How the pod's models worked before a change.
pub(super) struct Baseline {
    candidates: Versions,
    serving: Versions,
    /// The other models whose first sample got a response.
    answering: Vec<ModelVersion>,
    counters: Counters,
}

pub(super) async fn samples(context: &Context, version: &ModelVersion) -> Result<Vec<Sample>, Failure> {
    let version = version.clone();
    context.disk(move |repository| repository.samples(&version)).await
}

pub(super) async fn run_samples(context: &Context, name: &str, samples: &[Sample]) -> Result<(), Failure> {
    for sample in samples {
        let response = context.triton.infer(name, sample.inputs.clone()).await;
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
    Ok(())
}

impl Baseline {
    pub(super) async fn take(context: &Context, candidates: Versions) -> Self {
        let (counters, serving, mut answering) = (counters(context).await, context.read(State::serving), Vec::new());
        for other in ModelVersion::all(serving.clone()).filter(|it| !candidates.contains_key(&it.model)) {
            if timeout(OTHER_SAMPLE_TIMEOUT, answers(context, &other)).await == Ok(Ok(())) {
                answering.push(other);
            }
        }
        Self {
            candidates,
            serving,
            answering,
            counters,
        }
    }

    /// Takes the worse of each model's overall and latest error rate, so that one that has just begun to fail blocks no rollout.
    pub(super) async fn update(&mut self, context: &Context) {
        for (key, overall) in counters(context).await {
            let before = self.counters.entry(key).or_default();
            let latest = since(*before, overall);
            *before = if error_rate(latest) > error_rate(overall) {
                latest
            } else {
                overall
            };
        }
    }

    pub(super) async fn check_others(&self, context: &Context) -> Result<(), Failure> {
        context.read(|state| state.check_still_served(&self.serving))?;
        for other in &self.answering {
            if context.read(|state| state.wanted(&other.model)) == Some(other.version) {
                answers(context, other).await?;
            }
        }
        Ok(())
    }

    /// Watches the error rate of every model for `watch_s`.
    pub(super) async fn watch(&self, context: &Context) -> Result<(), Failure> {
        let end = Clock.now().after(Duration::from_secs(context.config.watch_s));
        let mut start = counters(context).await;
        // These began at zero with the load.
        start
            .iter_mut()
            .filter(|((model, _), _)| self.candidates.contains_key(model))
            .for_each(|(_, it)| *it = Counts::default());
        loop {
            let mut failures = Vec::new();
            for (key, counts) in counters(context).await {
                let before = self.counters.get(&key).copied().unwrap_or_default();
                let after = since(start.get(&key).copied().unwrap_or_default(), counts);
                failures.extend(is_regression(before, after).then(|| self.regression(&key.0, before, after)));
            }
            // A failing model makes its callers fail too.
            if let Some(failure) = failures.into_iter().min_by_key(|it| it.cause == Cause::Dependent) {
                return Err(failure);
            }
            if Clock.now() >= end {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    fn regression(&self, model: &str, before: Counts, after: Counts) -> Failure {
        let cause = if self.candidates.contains_key(model) {
            Cause::ErrorRate
        } else {
            Cause::Dependent
        };
        let detail = format!(
            "{} of {} requests to `{model}` failed, against {} of {} before; see Triton's log",
            after.failed, after.total, before.failed, before.total
        );
        Failure::new(cause, detail)
    }
}

/// Sends a model's first sample, if it has one. Its expected values do not apply, because they depend on the models that it calls.
async fn answers(context: &Context, version: &ModelVersion) -> Result<(), Failure> {
    let Some(sample) = samples(context, version).await?.into_iter().next() else {
        return Ok(());
    };
    let response = context.triton.infer(&version.model, sample.inputs).await;
    response.map(drop).map_err(|error| {
        Failure::new(
            classify(Cause::Dependent, &error).cause,
            format!("model `{}`, {}: {error}", version.model, sample.label),
        )
    })
}

/// Triton's are missing if it is down, which the observer reports, or has just unloaded a model.
async fn counters(context: &Context) -> Counters {
    let triton = context.triton.statistics().await.unwrap_or_default();
    let routers = context.read(|state| state.routers.calls.clone());
    let triton = triton
        .into_iter()
        .map(|(model, it)| ((model, Source::Triton), it.requests));
    triton
        .chain(routers.into_iter().map(|(model, it)| ((model, Source::Routers), it)))
        .collect()
}

const fn since(earlier: Counts, later: Counts) -> Counts {
    Counts {
        total: later.total.saturating_sub(earlier.total),
        failed: later.failed.saturating_sub(earlier.failed),
    }
}

fn error_rate(counts: Counts) -> f64 {
    counts.failed as f64 / counts.total.max(1) as f64
}

/// Compares with the old version, so that clients that always send some bad requests do not block every rollout.
fn is_regression(baseline: Counts, counts: Counts) -> bool {
    let rate = (error_rate(baseline) + RATE_MARGIN).min(1.0);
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
