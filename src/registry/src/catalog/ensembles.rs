//! Keeps the members of a deployed ensemble in its pool. Triton unloads an ensemble that loses one, which makes every pod unready.

use std::time::Duration;

use tokio::time::timeout;

use super::{Catalog, chunks};
use crate::manifest::CONFIG_FILE;
use crate::rollout::{Pool, Versions};
use crate::store::{pools, versions};
use crate::wire::Action;
use crate::{Error, ErrorCode, Result, pbtxt};

/// A rollback must work while S3 is down, so it waits no longer than this for the check.
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(5);

/// Fails if the change would take a step's model or version from an ensemble. It takes no lock: an ensemble that is deployed meanwhile
/// fails its rollout.
pub(crate) async fn check(
    catalog: &Catalog,
    name: &str,
    model: &str,
    action: &Action,
    requested: &Versions,
) -> Result<()> {
    let pool = pools::all(&mut catalog.store.connection().await?)
        .await?
        .remove(name)
        .unwrap_or_default();
    match action {
        Action::Undeploy => check_unused(catalog, name, &pool, model).await,
        Action::Promote => Ok(()),
        Action::Deploy { .. } | Action::DeployWith { .. } | Action::DeployWithPolicy { .. } => {
            check_pins(catalog, &pool, requested).await
        }
        Action::Rollback => {
            let previous = pool.rollback_versions(model).unwrap_or_default();
            match timeout(ROLLBACK_TIMEOUT, check_pins(catalog, &pool, &previous)).await {
                Ok(Err(error)) if !error.is_transient() => Err(error),
                _ => Ok(()),
            }
        }
    }
}

async fn check_unused(catalog: &Catalog, pool_name: &str, pool: &Pool, model: &str) -> Result<()> {
    for (name, deployment) in pool.models.iter().filter(|(name, _)| *name != model) {
        for version in [
            deployment.stable,
            deployment.rollout.as_ref().map(|rollout| rollout.version),
        ] {
            let Some(version) = version else { continue };
            if pbtxt::steps(&config(catalog, name, version).await?).any(|(member, _)| member == model) {
                let message =
                    format!("model `{model}` is a step of ensemble `{name}` (version {version}) in pool `{pool_name}`");
                return Err(Error::new(ErrorCode::Conflict, message, "undeploy the ensemble first"));
            }
        }
    }
    Ok(())
}

/// A pod serves one version of each model, so a step that names a version must name that one.
async fn check_pins(catalog: &Catalog, pool: &Pool, changed: &Versions) -> Result<()> {
    if changed.is_empty() {
        return Ok(());
    }
    let current = pool
        .models
        .iter()
        .filter_map(|(name, it)| Some((name.clone(), it.rollout.as_ref().map(|it| it.version).or(it.stable)?)));
    let after = Versions::from_iter(current.chain(changed.clone()));
    for (name, version) in &after {
        for (member, pinned) in pbtxt::steps(&config(catalog, name, *version).await?) {
            if let Some((pinned, &served)) = pinned.zip(after.get(member))
                && pinned != served
                && (changed.contains_key(name) || changed.contains_key(member))
            {
                return Err(Error::new(
                    ErrorCode::Conflict,
                    format!(
                        "ensemble `{name}` (version {version}) has `model_version: {pinned}` in its step `{member}`, but the pool would serve only version {served}"
                    ),
                    "deploy the ensemble with `model_version: -1` first, or name matching versions of both in one command",
                ));
            }
        }
    }
    Ok(())
}

/// A damaged version has an empty configuration, so that it blocks no other model.
async fn config(catalog: &Catalog, model: &str, version: u64) -> Result<String> {
    let read = async {
        let manifest = versions::manifest(&mut catalog.store.connection().await?, model, version).await?;
        match manifest.file(CONFIG_FILE).and_then(|file| file.chunks.first()) {
            Some(digest) => chunks::get(catalog, digest).await,
            None => Ok(Vec::new()),
        }
    };
    match Box::pin(read).await {
        Err(error) if error.is_transient() => Err(error),
        bytes => Ok(String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned()),
    }
}
