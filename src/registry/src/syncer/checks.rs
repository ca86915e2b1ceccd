//! The checks of a trial: that no model on the pod works less well than on its peers, or than before.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::inference::{Comparison, KnownError, Outcomes, Tolerance, compare};
use tokio::time::{sleep, timeout};

use super::context::Context;
use super::observer::POLL_INTERVAL;
use super::probe::{self, Parts};
use super::state::{ModelVersion, State};
use super::step::classify;
use super::verdict;
use crate::rollout::{Cause, Failure, Versions};

/// A previous version without errors is taken to have answered at least this many calls.
const CLEAN_CALLS_MIN: u64 = 100;
/// Another model whose sample takes longer before the change is left out.
const OTHER_SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);
/// How much longer than `watch_s` a trial may wait for calls that settle a doubt.
const EXTENSION_MAX: Duration = Duration::from_secs(60);

/// One model's calls since it was loaded.
#[derive(Debug, Clone, Copy, Default)]
struct Counter {
    routed: Comparison,
    /// Triton counts the requests of all clients, but misses the errors that a Python model returns.
    triton: Outcomes,
}

type Counters = BTreeMap<String, Counter>;

/// How the pod's models worked before a change.
pub(super) struct Baseline {
    candidates: Versions,
    serving: Versions,
    /// The other models whose first sample got a response.
    answering: Vec<ModelVersion>,
    counters: Counters,
}

impl Baseline {
    /// The other models get their samples only if `checks_others`.
    pub(super) async fn take(context: &Context, candidates: Versions, checks_others: bool) -> Self {
        let (counters, serving, mut answering) = (counters(context).await, context.read(State::serving), Vec::new());
        let others = ModelVersion::all(serving.clone());
        for other in others.filter(|it| checks_others && !candidates.contains_key(&it.model)) {
            if Parts::of(context, &other).await.is_some_and(|parts| parts.may_probe())
                && timeout(OTHER_SAMPLE_TIMEOUT, answers(context, &other)).await == Ok(Ok(()))
            {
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
        let worse = |before: Outcomes, overall: Outcomes| {
            let latest = overall.since(before);
            if latest.error_rate() > overall.error_rate() {
                latest
            } else {
                overall
            }
        };
        for (model, overall) in counters(context).await {
            let before = self.counters.entry(model).or_default();
            before.triton = worse(before.triton, overall.triton);
            before.routed.own.all = worse(before.routed.own.all, overall.routed.own.all);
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

    /// Watches the calls of every model for `watch_s`, and longer while there is a doubt.
    pub(super) async fn watch(&self, context: &Context) -> Result<(), Failure> {
        // The routers' last polls contain calls from before the load.
        sleep(POLL_INTERVAL).await;
        let end = Clock.now().after(Duration::from_secs(context.config.watch_s));
        let mut start = counters(context).await;
        // These began at zero with the load.
        start.retain(|model, _| !self.candidates.contains_key(model));
        loop {
            let (mut calls, now) = (counters(context).await, Clock.now());
            for (model, counter) in &mut calls {
                let start = start.get(model).copied().unwrap_or_default();
                (counter.routed, counter.triton) =
                    (counter.routed.since(&start.routed), counter.triton.since(start.triton));
            }
            let worst = |tolerance| context.read(|state| self.worst(state, &calls, tolerance));
            if let Some(failure) = worst(Some(Tolerance::VERSION)) {
                return Err(failure);
            }
            if now >= end {
                worst(Some(Tolerance::LAST_TEST)).map_or(Ok(()), Err)?;
                if now.since(end) >= EXTENSION_MAX || worst(None).is_none() {
                    return Ok(());
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// The model that has become worse. Without a tolerance, a doubt is enough.
    fn worst(&self, state: &State, calls: &Counters, tolerance: Option<Tolerance>) -> Option<Failure> {
        let is_trusted = |model: &String| state.saved.watched.get(model).is_some_and(|it| it.is_trusted());
        if self.candidates.keys().any(is_trusted) {
            return None;
        }
        let failures = calls.iter().filter_map(|(model, after)| {
            let is_candidate = self.candidates.contains_key(model);
            let cause = if is_candidate {
                Cause::ErrorRate
            } else {
                Cause::Dependent
            };
            let (now, before) = (Clock.now(), self.counters.get(model).copied().unwrap_or_default());
            let patience = tolerance.map_or(Duration::ZERO, |_| verdict::PATIENCE);
            let detail = if after.is_unrouted() || !state.routers.standings(model, now).any(|it| it.has_peer) {
                against_previous(model, before, after)
            } else {
                verdict::against_peers(model, &after.routed, tolerance.unwrap_or(Tolerance::DOUBT))
            };
            let detail = detail.or_else(|| verdict::ejection(state, model, patience, now).filter(|_| is_candidate));
            detail.map(|detail| Failure::new(cause, detail))
        });
        // A failing model makes its callers fail too.
        failures.min_by_key(|it| it.cause == Cause::Dependent)
    }
}

impl Counter {
    /// Whether the model's clients, if it has any, bypass the route.
    fn is_unrouted(&self) -> bool {
        self.routed == Comparison::default()
    }
}

/// Compares with the old version, so that clients that always send some bad requests do not block every rollout.
fn against_previous(model: &str, before: Counter, after: &Counter) -> Option<String> {
    let (before, after) = if after.is_unrouted() {
        (before.triton, after.triton)
    } else {
        (before.routed.own.all, after.routed.own.all)
    };
    let calls = if before.failed == 0 {
        before.calls.max(CLEAN_CALLS_MIN)
    } else {
        before.calls
    };
    // The load may differ from what it was, so latency is not compared.
    let previous = Outcomes {
        calls,
        failed: before.failed,
        ..Outcomes::default()
    };
    compare(
        Outcomes {
            duration_us: 0,
            ..after
        },
        previous,
        Tolerance::VERSION,
    )?;
    Some(format!(
        "{} of {} requests to `{model}` failed, against {} of {} before; see Triton's log",
        after.failed, after.calls, before.failed, before.calls
    ))
}

/// Sends a model's first sample, if it has one. Its expected values do not apply, because they depend on the models that it calls.
async fn answers(context: &Context, version: &ModelVersion) -> Result<(), Failure> {
    let Some(sample) = probe::samples(context, version).await?.into_iter().next() else {
        return Ok(());
    };
    match probe::send(context, &version.model, &sample).await {
        Err((label, error)) if error.known() != Some(KnownError::Overloaded) => Err(Failure::new(
            classify(Cause::Dependent, &error).cause,
            format!("model `{}`, {label}: {error}", version.model),
        )),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Triton's are missing if it is down, which the observer reports, or has just unloaded a model.
async fn counters(context: &Context) -> Counters {
    let mut counters = Counters::new();
    for (model, statistics) in context.triton.statistics().await.unwrap_or_default() {
        counters.entry(model).or_default().triton = statistics.requests;
    }
    for (model, routed) in context.read(|state| state.routers.calls.clone()) {
        counters.entry(model).or_default().routed = routed;
    }
    counters
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_rise_of_the_error_rate_is_a_regression() {
        let counts = |(failed, calls)| Counter {
            triton: Outcomes {
                calls,
                failed,
                ..Outcomes::default()
            },
            ..Counter::default()
        };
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
            let regression = against_previous("m", counts(before), &counts(after));
            assert_eq!(regression.is_some(), expected, "{before:?} {after:?}");
        }
    }
}
