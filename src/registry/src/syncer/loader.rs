//! Runs the actions that change what Triton serves.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use quorate_api::clock::Clock;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::context::Context;
use super::drain::Drained;
use super::state::{Action, State};
use super::step::Step;
use super::trial;
use crate::rollout::{Cause, Failure, Outcome};

/// Unused versions are deleted after this long without other work.
const PRUNE_INTERVAL: Duration = Duration::from_secs(2);
const REMOVE_RETRY: Duration = Duration::from_secs(5);
/// Actions run one at a time, which saves memory. One that takes longer than this no longer holds up other models.
const HEAD_START: Duration = Duration::from_secs(5);

pub(super) async fn run(context: &Context) {
    let mut running = FuturesUnordered::new();
    loop {
        tokio::select! {
            action = context.wait(|state| state.next_action(Clock.now())) => {
                context.update(|state| state.running.push(action.clone()));
                running.push(Box::pin(perform(context, action)));
                let _elapsed = timeout(HEAD_START, running.next()).await;
            }
            Some(()) = running.next() => {}
            () = sleep(PRUNE_INTERVAL) => prune(context).await,
        }
    }
}

async fn perform(context: &Context, action: Action) {
    match &action {
        Action::Load(version) => {
            let wanted = context.read(|state| state.wanted(&version.model));
            let check = |state: &State| still_wanted(state, &version.model, wanted);
            let step = Step { context, check: &check };
            if let Err(failure) = Box::pin(step.serve(version)).await {
                step.back_off(version, &failure);
            }
        }
        Action::Replace(targets) => Box::pin(replace(context, targets)).await,
        Action::Remove(model) => {
            // A request that hangs delays the unload for ever. The action returns once the unload has finished.
            if let Err(failure) = Step::to_the_end(context).remove(model, Duration::ZERO).await {
                warn!(%model, error = %failure.detail, "cannot unload the model");
                sleep(REMOVE_RETRY).await;
            }
        }
        Action::RunTrial(order) => Box::pin(trial::run(context, order)).await,
        Action::FailTrial(rollout, failure) => {
            warn!("rollout stopped: {failure}");
            context.update(|state| state.finish_trial(*rollout, Outcome::Failed(failure.clone())));
        }
    }
    context.update(|state| state.running.retain(|other| *other != action));
}

async fn replace(context: &Context, targets: &BTreeMap<String, Option<u64>>) {
    let check = |state: &State| {
        targets
            .iter()
            .try_for_each(|(model, wanted)| still_wanted(state, model, *wanted))
    };
    let is_served = context.read(|state| targets.keys().any(|model| state.version_served(model).is_some()));
    let _drained = if is_served {
        Some(Drained::pod(context).await)
    } else {
        None
    };
    Step { context, check: &check }.restore(targets).await;
}

fn still_wanted(state: &State, model: &str, wanted: Option<u64>) -> Result<(), Failure> {
    (state.wanted(model) == wanted)
        .then_some(())
        .ok_or_else(|| Failure::new(Cause::Cancelled, "the orders have changed"))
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
