//! Keeps the members of a deployed ensemble in its pool. Triton unloads an ensemble that loses one, which makes every pod unready.

use super::{Catalog, chunks};
use crate::manifest::CONFIG_FILE;
use crate::store::{pools, versions};
use crate::{Error, ErrorCode, Result, pbtxt};

/// Fails if an ensemble of the pool uses `model`. It takes no lock: an ensemble that is deployed meanwhile fails its rollout.
pub(crate) async fn check_unused(catalog: &Catalog, pool: &str, model: &str) -> Result<()> {
    let mut all = pools::all(&mut catalog.store.connection().await?).await?;
    let mut others = all.remove(pool).unwrap_or_default().models;
    others.remove(model);
    for (name, deployment) in others {
        for version in [deployment.stable, deployment.rollout.map(|rollout| rollout.version)] {
            let Some(version) = version else { continue };
            match has_member(catalog, &name, version, model).await {
                Ok(true) => {
                    let message =
                        format!("model `{model}` is a step of ensemble `{name}` (version {version}) in pool `{pool}`");
                    return Err(Error::new(ErrorCode::Conflict, message, "undeploy the ensemble first"));
                }
                Err(error) if error.is_transient() => return Err(error),
                // Two damaged models must not block each other's removal.
                Ok(false) | Err(_) => {}
            }
        }
    }
    Ok(())
}

async fn has_member(catalog: &Catalog, model: &str, version: u64, member: &str) -> Result<bool> {
    let manifest = versions::manifest(&mut catalog.store.connection().await?, model, version).await?;
    let Some(digest) = manifest.file(CONFIG_FILE).and_then(|file| file.chunks.first()) else {
        return Ok(false);
    };
    let bytes = chunks::get(catalog, digest).await?;
    let config = String::from_utf8_lossy(&bytes);
    Ok(pbtxt::values(&config, &["ensemble_scheduling", "step", "model_name"]).contains(&member))
}
