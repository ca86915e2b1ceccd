//! Asks the inference route to keep calls away from the pod, and waits until it does.

use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::inference::{Drain, DrainStage};
use tokio::sync::MutexGuard;
use tokio::time::{sleep_until, timeout};
use tracing::{info, warn};

use super::context::Context;
use super::state::{ModelVersion, State};
use crate::pbtxt;

/// A restarted syncer knows all routers after this long.
const FIRST_POLLS: Duration = Duration::from_secs(2);

/// The drain lasts until this is dropped.
pub(super) struct Drained<'a> {
    context: &'a Context,
    _only_one: MutexGuard<'a, ()>,
}

impl<'a> Drained<'a> {
    /// Drains all calls, because any model may call any other.
    pub(super) async fn pod(context: &'a Context) -> Self {
        Self::run(context, None, &[DrainStage::Sequences, DrainStage::Calls]).await
    }

    /// Lets the open sequences of `model` end, if its served version has any. Stateless calls continue.
    pub(super) async fn sequences(context: &'a Context, model: &str) -> Option<Self> {
        let (name, serving) = (model.to_owned(), context.read(State::serving));
        let served = ModelVersion::new(model, *serving.get(model)?);
        let read = context.disk(move |repository| {
            let is_stateful = !pbtxt::values(&repository.config(&served)?, &["sequence_batching"]).is_empty();
            let mut configs = ModelVersion::all(serving).filter_map(|it| repository.config(&it).ok());
            Ok(is_stateful.then(|| configs.any(|config| pbtxt::steps(&config).any(|(member, _)| member == name))))
        });
        // Routers know the sequences of an ensemble's member under the ensemble's name.
        let is_member = read.await.ok()??;
        Some(Self::run(context, (!is_member).then_some(model), &[DrainStage::Sequences]).await)
    }

    async fn run(context: &'a Context, model: Option<&str>, stages: &[DrainStage]) -> Self {
        let drained = Self {
            context,
            _only_one: context.draining.lock().await,
        };
        sleep_until(context.started + FIRST_POLLS).await;
        for &stage in stages {
            info!(model, ?stage, "draining");
            let id = rand::random();
            context.update(|state| {
                state.routers.drain = Some(Drain {
                    id,
                    model: model.map(str::to_owned),
                    stage,
                });
            });
            let done = context.wait(|state| state.routers.have_drained(id, Clock.now()).then_some(()));
            if timeout(Duration::from_secs(context.config.drain_s), done)
                .await
                .is_err()
            {
                warn!(model, ?stage, "some are still open after `drain_s`; continuing");
            }
        }
        drained
    }
}

impl Drop for Drained<'_> {
    fn drop(&mut self) {
        self.context.update(|state| state.routers.drain = None);
    }
}
