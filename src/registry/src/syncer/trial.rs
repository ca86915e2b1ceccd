//! One pod's step of a rollout. After a failure, the loader restores the ordered version as it would at any time.

use std::collections::BTreeMap;

use tracing::{info, warn};

use super::checks::Baseline;
use super::context::Context;
use super::drain::Drained;
use super::state::{ModelVersion, State};
use super::step::{Step, UNLOAD_TIMEOUT, classify};
use super::{observer, probe};
use crate::rollout::{Cause, Failure, Outcome, Strategy, Trial, Watch};
use crate::samples::Sample;

pub(super) async fn run(context: &Context, trial: &Trial) {
    info!(model = %trial.model, version = trial.version, "checking a new version");
    context.update(|state| state.start_trial(trial.rollout));
    context.save().await;
    let check = |state: &State| state.check_trial(trial.rollout);
    let result = Box::pin(steps(Step { context, check: &check }, trial)).await;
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

async fn steps(step: Step<'_>, trial: &Trial) -> Result<(), Failure> {
    let (context, candidates) = (step.context, Vec::from_iter(ModelVersion::all(trial.versions())));
    let watch = watch_of(context, trial);
    let mut baseline = step
        .wait(Baseline::take(context, trial.versions(), !watch.is_trusted()))
        .await?;
    let observe = async |baseline: &Baseline| {
        if watch.is_rollback {
            return Ok(());
        }
        step.wait(baseline.watch(context)).await?
    };
    if let ([only], Strategy::Overlap) = (candidates.as_slice(), trial.strategy) {
        rehearse(step, trial, only, &samples(context, trial, only).await?).await?;
        baseline.update(context).await;
        step.serve(only).await?;
        step.wait(baseline.check_others(context)).await??;
        return observe(&baseline).await;
    }
    for candidate in &candidates {
        step.verify(candidate).await?;
        if trial.strategy == Strategy::Overlap {
            rehearse(step, trial, candidate, &[]).await?;
        }
    }
    let drained = step.wait(Drained::pod(context)).await?;
    baseline.update(context).await;
    if let Err(failure) = Box::pin(replace(step, trial, &candidates, &baseline)).await {
        // Still drained, so that no call reaches the rejected versions.
        let ordered = context
            .read(|state| BTreeMap::from_iter(candidates.iter().map(|it| (it.model.clone(), state.wanted(&it.model)))));
        Box::pin(Step::to_the_end(context).restore(&ordered)).await;
        return Err(failure);
    }
    drop(drained);
    observe(&baseline).await
}

fn watch_of(context: &Context, trial: &Trial) -> Watch {
    context.read(|state| state.saved.watched.get(&trial.model).copied().unwrap_or_default())
}

/// An operator's rollback only has to load.
async fn samples(context: &Context, trial: &Trial, version: &ModelVersion) -> Result<Vec<Sample>, Failure> {
    if watch_of(context, trial).is_rollback {
        return Ok(Vec::new());
    }
    probe::samples(context, version).await
}

/// The samples of a group run under the models' own names, because its members may call each other.
async fn replace(
    step: Step<'_>,
    trial: &Trial,
    candidates: &[ModelVersion],
    baseline: &Baseline,
) -> Result<(), Failure> {
    let context = step.context;
    step.clear(candidates.iter().map(|it| &it.model), candidates).await?;
    for candidate in candidates {
        // An ensemble has loaded its members.
        if trial.strategy == Strategy::Recreate
            && context.read(|state| state.version_served(&candidate.model).is_none())
        {
            rehearse(step, trial, candidate, &[]).await?;
        }
        step.load(&candidate.model, candidate).await?;
    }
    for candidate in candidates {
        let samples = samples(context, trial, candidate).await?;
        let result = step.wait(probe::check(context, &candidate.model, &samples)).await?;
        result.map_err(|it| Failure::new(it.cause, format!("model `{}`, {}", candidate.model, it.detail)))?;
    }
    step.wait(baseline.check_others(context)).await?
}

/// Loads a version under a temporary name, where no client's request reaches it, and where a load that hangs blocks no real name.
async fn rehearse(step: Step<'_>, trial: &Trial, version: &ModelVersion, samples: &[Sample]) -> Result<(), Failure> {
    let context = step.context;
    let name = format!(
        "{}_{}",
        context.read(|state| state.candidate_name(trial.rollout)),
        version.model
    );
    match step.load(&name, version).await {
        // The model may depend on its own name. Otherwise the real load is refused too.
        Err(failure)
            if failure.cause == Cause::Load
                && samples.is_empty()
                && !context.read(|state| state.is_changing(&name)) => {}
        result => result?,
    }
    step.wait(probe::check(context, &name, samples)).await??;
    // Its memory must be free before the version is loaded again.
    if step.remove(&name, UNLOAD_TIMEOUT).await? {
        return Ok(());
    }
    Err(Failure::new(
        Cause::Load,
        format!("the version did not unload within {} s", UNLOAD_TIMEOUT.as_secs()),
    ))
}
