//! Deletes old versions, their chunks, and what interrupted requests left behind.

use futures_util::{StreamExt as _, stream};

use super::Catalog;
use super::chunks::PARALLEL;
use crate::Result;
use crate::bucket::parse_object;
use crate::store::pools::{self, Pools};
use crate::store::{self, chunks, versions};
use crate::wire::{CHUNK_BATCH, Prune, Pruned, VersionView};

/// How long an interrupted push can be resumed.
const GRACE_MS: u64 = 24 * 3600 * 1000;
/// A dry run counts up to this many chunks or orphans.
const DRY_RUN_MAX: usize = 200_000;

/// Deletes one batch, which fits in a request's timeout.
pub(crate) async fn prune(catalog: &Catalog, request: &Prune) -> Result<Pruned> {
    let limit = if request.dry_run { DRY_RUN_MAX } else { CHUNK_BATCH };
    let mut tx = catalog.store.lock().await?;
    let cutoff_ms = store::now(&mut tx).await?.0.saturating_sub(GRACE_MS);
    let stored = versions::list(&mut tx, request.model.as_deref()).await?;
    let mut versions = expired(&stored, &pools::all(&mut tx).await?, request.keep);
    versions.truncate(limit);
    for version in &versions {
        versions::delete(&mut tx, &version.model, version.version).await?;
    }
    let unused = chunks::unused(&mut tx, cutoff_ms, limit).await?;
    let bytes = unused.values().map(|chunk| chunk.size).sum();
    let (digests, objects): (Vec<_>, Vec<_>) = unused.into_iter().map(|(digest, chunk)| (digest, chunk.object)).unzip();
    let mut pruned = Pruned {
        versions,
        bytes,
        orphans: 0,
        more: false,
    };
    if request.dry_run {
        tx.rollback().await?;
        if request.orphans {
            pruned.orphans = orphans(catalog, cutoff_ms, limit).await?.len();
        }
        return Ok(pruned);
    }
    chunks::delete(&mut tx, &digests).await?;
    tx.commit().await?;
    delete_objects(catalog, objects).await?;
    pruned.more = digests.len().max(pruned.versions.len()) == limit;
    if request.orphans && !pruned.more {
        let orphans = orphans(catalog, cutoff_ms, limit).await?;
        pruned.orphans = orphans.len();
        pruned.more = orphans.len() >= limit;
        delete_objects(catalog, orphans).await?;
    }
    Ok(pruned)
}

/// The versions that are neither among their model's newest nor in use. `stored` is sorted.
fn expired(stored: &[VersionView], pools: &Pools, keep: usize) -> Vec<VersionView> {
    stored
        .chunk_by(|a, b| a.model == b.model)
        .flat_map(|versions| &versions[..versions.len().saturating_sub(keep)])
        .filter(|it| {
            !pools
                .values()
                .any(|pool| pool.versions_in_use(&it.model).contains(&it.version))
        })
        .cloned()
        .collect()
}

/// Objects without a row. One that is older than any request can never get a row.
async fn orphans(catalog: &Catalog, cutoff_ms: u64, limit: usize) -> Result<Vec<String>> {
    let (mut found, mut token) = (Vec::new(), None);
    loop {
        let page = catalog.bucket.list_chunks(token).await?;
        let (mut digests, mut objects) = (Vec::new(), Vec::new());
        for object in page.names {
            if let Some((digest, _)) = parse_object(&object).filter(|(_, uploaded_ms)| *uploaded_ms < cutoff_ms) {
                digests.push(digest.to_owned());
                objects.push(object);
            }
        }
        // In a transaction, because a lagging replica must not decide a deletion.
        let mut tx = catalog.store.lock().await?;
        let known = chunks::find(&mut tx, &digests).await?;
        tx.rollback().await?;
        for (digest, object) in digests.iter().zip(objects) {
            if known.get(digest).is_none_or(|chunk| chunk.object != object) {
                found.push(object);
            }
        }
        token = page.next;
        if token.is_none() || found.len() >= limit {
            return Ok(found);
        }
    }
}

async fn delete_objects(catalog: &Catalog, objects: Vec<String>) -> Result<()> {
    let mut deletions = stream::iter(objects)
        .map(|object| catalog.bucket.delete_chunk(object))
        .buffer_unordered(PARALLEL);
    while let Some(result) = deletions.next().await {
        result?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_model::UnixMillis;

    use super::*;
    use crate::rollout::Pool;

    #[test]
    fn the_newest_versions_of_each_model_and_those_in_use_are_kept() {
        let stored = [("a", 1), ("a", 2), ("a", 3), ("b", 1), ("b", 5)].map(|(model, version)| VersionView {
            model: model.to_owned(),
            version,
            digest: String::new(),
            size: 0,
            author: String::new(),
            created_ms: 0,
            pools: Vec::new(),
        });
        let mut pool = Pool::default();
        pool.deploy("a", 1, UnixMillis(1)).unwrap();
        let pools = Pools::from([("blue".to_owned(), Pool::default()), ("green".to_owned(), pool)]);
        for (keep, expected) in [(0, "a2 a3 b1 b5"), (1, "a2 b1"), (9, "")] {
            let names: Vec<_> = expired(&stored, &pools, keep)
                .iter()
                .map(|it| format!("{}{}", it.model, it.version))
                .collect();
            assert_eq!(names.join(" "), expected);
        }
    }
}
