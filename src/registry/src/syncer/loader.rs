//! Changes what Triton serves, one model at a time.

use std::time::Duration;

use quorate_api::clock::Clock;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::context::Context;
use super::observer::{self, POLL_INTERVAL};
use super::state::{Action, ModelVersion};
use super::trial;
use crate::rollout::{Cause, Failure, Outcome};
use crate::triton::TritonError;

/// Unused versions are deleted after this long without other work.
const PRUNE_INTERVAL: Duration = Duration::from_secs(2);
const REMOVE_RETRY: Duration = Duration::from_secs(5);

pub(super) async fn run(context: &Context) {
    loop {
        let action = timeout(PRUNE_INTERVAL, context.wait(|state| state.next_action(Clock.now()))).await;
        match action {
            Ok(Action::Load(wanted)) => {
                if let Err(failure) = serve(context, &wanted).await {
                    warn!(model = %wanted.model, version = wanted.version, "{failure}");
                    context.update(|state| state.back_off(wanted, failure, Clock.now()));
                }
            }
            Ok(Action::Remove(model)) => {
                // A request that hangs delays the unload for ever. The action returns once the unload has finished.
                if let Err(failure) = remove(context, &model, Duration::ZERO).await {
                    warn!(%model, error = %failure.detail, "cannot unload the model");
                    sleep(REMOVE_RETRY).await;
                }
            }
            Ok(Action::RunTrial(order)) => Box::pin(trial::run(context, &order)).await,
            Ok(Action::FailTrial(rollout, failure)) => {
                warn!("rollout stopped: {failure}");
                context.update(|state| state.finish_trial(rollout, Outcome::Failed(failure)));
            }
            Err(_idle) => prune(context).await,
        }
    }
}

/// Verifies a version's files and puts it in service. The version in service answers until the load has succeeded.
pub(super) async fn serve(context: &Context, wanted: &ModelVersion) -> Result<(), Failure> {
    let version = wanted.clone();
    if let Err(failure) = context.disk(move |repository| repository.verify(&version)).await {
        context.update(|state| {
            state.stored.remove(wanted);
        });
        return Err(failure);
    }
    let result = load(context, &wanted.model, wanted).await;
    if result.is_err()
        && let Some(served) = context.read(|state| state.version_served(&wanted.model))
    {
        // Loading an ensemble reloads its members from disk, so the directory must describe the version in service.
        stage(context, &wanted.model, ModelVersion::new(&wanted.model, served)).await?;
    }
    result
}

/// Loads a version under `name`.
pub(super) async fn load(context: &Context, name: &str, wanted: &ModelVersion) -> Result<(), Failure> {
    stage(context, name, wanted.clone()).await?;
    let loaded = context.triton.load(name).await;
    let index = observer::poll(context).await;
    loaded.and(index).map_err(|error| classify(Cause::Load, &error))?;
    if context.read(|state| state.version_served(name)) != Some(wanted.version) {
        let detail = "Triton serves another version; its --model-repository must be the syncer's `directory`";
        return Err(Failure::new(Cause::Load, detail));
    }
    info!(model = name, version = wanted.version, "loaded");
    Ok(())
}

/// Unloads a model and deletes its directory. Returns false if it is still unloading after `wait`.
pub(super) async fn remove(context: &Context, name: &str, wait: Duration) -> Result<bool, Failure> {
    let failed = |error: TritonError| classify(Cause::Load, &error);
    context.triton.unload(name).await.map_err(failed)?;
    let deadline = Clock.now().after(wait);
    while observer::poll(context)
        .await
        .map_err(failed)?
        .get(name)
        .is_some_and(|model| model.is_changing)
    {
        if Clock.now() >= deadline {
            return Ok(false);
        }
        sleep(POLL_INTERVAL).await;
    }
    let directory = name.to_owned();
    context.disk(move |repository| repository.unstage(&directory)).await?;
    if observer::poll(context).await.map_err(failed)?.contains_key(name) {
        return Err(Failure::new(
            Cause::Load,
            "Triton also finds the model in another --model-repository",
        ));
    }
    info!(model = name, "unloaded");
    Ok(true)
}

/// A broken connection means that Triton died, whatever the step was.
pub(super) fn classify(step: Cause, error: &TritonError) -> Failure {
    match error {
        TritonError::Connection(_) => Failure::new(Cause::Crash, error),
        TritonError::Timeout(_) | TritonError::Refused(_) => Failure::new(step, error),
    }
}

async fn stage(context: &Context, name: &str, version: ModelVersion) -> Result<(), Failure> {
    let name = name.to_owned();
    context.disk(move |repository| repository.stage(&name, &version)).await
}

async fn prune(context: &Context) {
    let Ok(_storing) = context.storing.try_lock() else {
        return;
    };
    let Some(kept) = context.read(|state| state.can_prune().then(|| state.versions_to_keep())) else {
        return;
    };
    context.update(|state| state.stored.retain(|version| kept.contains(version)));
    if let Err(failure) = context.disk(move |repository| repository.prune(&kept)).await {
        warn!(error = %failure.detail, "cannot delete unused versions");
    }
}
