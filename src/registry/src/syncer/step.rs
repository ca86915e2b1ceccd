//! Loads and unloads models. Triton cannot abort a load, but the syncer stops waiting for one that is no longer wanted.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::clock::Clock;
use tokio::time::timeout;
use tracing::{info, warn};

use super::context::Context;
use super::drain::Drained;
use super::observer;
use super::state::{ModelVersion, State};
use crate::rollout::{Cause, Failure};
use crate::triton::TritonError;

/// For the backend's clean-up.
pub(super) const UNLOAD_TIMEOUT: Duration = Duration::from_secs(60);

/// Work that ends early once `check` fails.
#[derive(Clone, Copy)]
pub(super) struct Step<'a> {
    pub(super) context: &'a Context,
    pub(super) check: &'a dyn Fn(&State) -> Result<(), Failure>,
}

impl<'a> Step<'a> {
    pub(super) fn to_the_end(context: &'a Context) -> Self {
        Self {
            context,
            check: &|_| Ok(()),
        }
    }

    pub(super) async fn wait<T>(self, work: impl Future<Output = T>) -> Result<T, Failure> {
        tokio::select! {
            biased;
            failure = self.context.wait(|state| (self.check)(state).err()) => Err(failure),
            value = work => Ok(value),
        }
    }

    /// Verifies a version's files and puts it in service. The version in service answers until the load has succeeded.
    pub(super) async fn serve(self, wanted: &ModelVersion) -> Result<(), Failure> {
        let (context, model) = (self.context, &wanted.model);
        self.verify(wanted).await?;
        let _drained = if context
            .read(|state| state.broken.contains(model) && state.version_served(model) == Some(wanted.version))
        {
            let version = wanted.clone();
            context.disk(move |repository| repository.touch(&version)).await?;
            None
        } else {
            self.wait(Drained::sequences(context, model)).await?
        };
        let result = self.load(model, wanted).await;
        if result.is_err()
            && let Some(served) = context.read(|state| state.version_served(model))
        {
            // Loading an ensemble reloads its members from disk, so the directory must describe the version in service.
            self.stage(model, &ModelVersion::new(model, served)).await?;
        }
        result
    }

    /// Unloads models, and loads the given versions. One that fails is retried later, and does not stop the others.
    pub(super) async fn restore(self, targets: &BTreeMap<String, Option<u64>>) {
        let versions = Vec::from_iter(
            targets
                .iter()
                .filter_map(|(model, version)| Some(ModelVersion::new(model, (*version)?))),
        );
        let cleared = self.clear(targets.keys(), &versions).await;
        for version in &versions {
            let loaded = async {
                cleared.clone()?;
                self.verify(version).await?;
                self.load(&version.model, version).await
            };
            if let Err(failure) = loaded.await {
                self.back_off(version, &failure);
            }
        }
    }

    /// Unloads all `models` and stages all `versions`. After that no load, not even an ensemble's, can mix old and new ones.
    pub(super) async fn clear(
        self,
        models: impl Iterator<Item = &String>,
        versions: &[ModelVersion],
    ) -> Result<(), Failure> {
        let served = Vec::from_iter(
            models
                .map(String::as_str)
                .filter(|model| self.context.read(|state| state.version_served(model).is_some())),
        );
        if !self.unload(&served, UNLOAD_TIMEOUT).await? {
            warn!(models = ?served, "still unloading; continuing");
        }
        for version in versions {
            self.stage(&version.model, version).await?;
        }
        Ok(())
    }

    pub(super) async fn verify(self, wanted: &ModelVersion) -> Result<(), Failure> {
        let version = wanted.clone();
        let result = self.context.disk(move |repository| repository.verify(&version)).await;
        result.inspect_err(|_| {
            self.context
                .update(|state| state.stored.retain(|stored| stored != wanted));
        })
    }

    /// Loads a version under `name`.
    pub(super) async fn load(self, name: &str, wanted: &ModelVersion) -> Result<(), Failure> {
        let context = self.context;
        self.stage(name, wanted).await?;
        let loaded = self.wait(context.triton.load(name)).await?;
        let index = observer::poll(context).await;
        loaded.and(index).map_err(|error| classify(Cause::Load, &error))?;
        if context.read(|state| state.version_served(name)) != Some(wanted.version) {
            let detail = "Triton serves another version; its --model-repository must be the syncer's `directory`";
            return Err(Failure::new(Cause::Load, detail));
        }
        context.update(|state| state.reloaded(name));
        info!(model = name, version = wanted.version, "loaded");
        Ok(())
    }

    /// Unloads a model and deletes its directory. Returns false if it is still unloading after `limit`.
    pub(super) async fn remove(self, name: &str, limit: Duration) -> Result<bool, Failure> {
        if !self.unload(&[name], limit).await? {
            return Ok(false);
        }
        let directory = name.to_owned();
        self.context
            .disk(move |repository| repository.unstage(&directory))
            .await?;
        if observer::poll(self.context)
            .await
            .map_err(|error| classify(Cause::Load, &error))?
            .contains_key(name)
        {
            return Err(Failure::new(
                Cause::Load,
                "Triton also finds the model in another --model-repository",
            ));
        }
        info!(model = name, "unloaded");
        Ok(true)
    }

    pub(super) fn back_off(self, version: &ModelVersion, failure: &Failure) {
        warn!(model = %version.model, version = version.version, "{failure}");
        if failure.cause != Cause::Cancelled {
            self.context
                .update(|state| state.back_off(version.clone(), failure.clone(), Clock.now()));
        }
    }

    /// Returns whether their memory became free within `limit`.
    async fn unload(self, names: &[&str], limit: Duration) -> Result<bool, Failure> {
        let failed = |error: TritonError| classify(Cause::Load, &error);
        for name in names {
            self.context.triton.unload(name).await.map_err(failed)?;
        }
        observer::poll(self.context).await.map_err(failed)?;
        let gone = self
            .context
            .wait(|state| names.iter().all(|name| !state.is_changing(name)).then_some(()));
        Ok(self.wait(timeout(limit, gone)).await?.is_ok())
    }

    async fn stage(self, name: &str, version: &ModelVersion) -> Result<(), Failure> {
        let (name, version) = (name.to_owned(), version.clone());
        self.context
            .disk(move |repository| repository.stage(&name, &version))
            .await
    }
}

/// A broken connection means that Triton died, whatever the step was.
pub(super) fn classify(step: Cause, error: &TritonError) -> Failure {
    match error {
        TritonError::Connection(_) => Failure::new(Cause::Crash, error),
        TritonError::Timeout(_) | TritonError::Refused(_) => Failure::new(step, error),
    }
}
