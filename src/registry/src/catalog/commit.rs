//! Turns uploaded chunks into a numbered version.
//!
//! Triton's response cache is keyed by version number, so a number never gets other content. It is reserved in the database and
//! recorded in the bucket before the version becomes visible.

use std::collections::BTreeSet;

use super::Catalog;
use crate::layout::{check_content, check_manifest};
use crate::manifest::{CONFIG_FILE, Manifest, SAMPLES_FILE};
use crate::store::versions::{self, Draft, Reservation};
use crate::store::{Locked, chunks, pools};
use crate::wire::{Committed, NewVersion};
use crate::{Error, ErrorCode, Result};

/// The largest integer that every JSON reader keeps exact.
const VERSION_MAX: u64 = (1 << 53) - 1;

pub(crate) async fn commit(catalog: &Catalog, model: &str, author: &str, request: &NewVersion) -> Result<Committed> {
    let manifest = &request.manifest;
    check_manifest(model, manifest)?;
    let config = read_small_file(catalog, manifest, CONFIG_FILE)
        .await?
        .unwrap_or_default();
    let samples = read_small_file(catalog, manifest, SAMPLES_FILE).await?;
    check_content(model, manifest, &config, samples.as_deref())?;
    let distinct: BTreeSet<String> = manifest.files.iter().flat_map(|file| file.chunks.clone()).collect();
    let draft = Draft {
        model,
        author,
        digest: manifest.digest(),
        size: manifest.size(),
        manifest_json: serde_json::to_string(manifest)?,
        chunks: distinct.into_iter().collect(),
    };
    let committed = |version, created| Committed {
        model: model.to_owned(),
        version,
        digest: draft.digest.clone(),
        size: draft.size,
        created,
    };

    let recorded = catalog.bucket.highest_version(model).await?;
    let mut tx = catalog.store.lock().await?;
    if let Some(version) = find_complete(&mut tx, &draft, request).await? {
        return Ok(committed(version, false));
    }
    // If the bucket was restored too, only the pods know the later numbers.
    let pools = pools::all(&mut tx).await?;
    let highest = pools
        .values()
        .map(|pool| pool.highest_version(model))
        .fold(recorded, u64::max);
    let last = versions::last_reservation(&mut tx, model).await?;
    let version = choose_number(&last, highest, &draft.digest, request.version)?;
    versions::reserve(&mut tx, &draft, version).await?;
    tx.commit().await?;

    catalog
        .bucket
        .record_version(model, version, draft.manifest_json.clone().into_bytes())
        .await?;

    let mut tx = catalog.store.lock().await?;
    if let Some(version) = find_complete(&mut tx, &draft, request).await? {
        return Ok(committed(version, false));
    }
    versions::insert(&mut tx, &draft, version).await?;
    tx.commit().await?;
    tracing::info!(model, version, author, digest = %draft.digest, "version pushed");
    Ok(committed(version, true))
}

/// Reads a file of at most one chunk, if the manifest has it.
async fn read_small_file(catalog: &Catalog, manifest: &Manifest, path: &str) -> Result<Option<Vec<u8>>> {
    let file = manifest.file(path);
    let Some(digest) = file.and_then(|file| file.chunks.first()) else {
        return Ok(file.map(|_| Vec::new()));
    };
    match super::chunks::get(catalog, digest).await {
        Err(error) if matches!(error.code, ErrorCode::NotFound | ErrorCode::Corrupt) => Err(incomplete(path)),
        result => result.map(Some),
    }
}

/// Checks that all chunks are stored, and returns the version that already has this content.
async fn find_complete(tx: &mut Locked, draft: &Draft<'_>, request: &NewVersion) -> Result<Option<u64>> {
    let stored = chunks::find(tx, &draft.chunks).await?;
    for file in &request.manifest.files {
        for extent in file.extents() {
            if stored
                .get(&extent.digest)
                .is_none_or(|chunk| chunk.suspect || chunk.size != extent.size)
            {
                return Err(incomplete(&file.path));
            }
        }
    }
    versions::find_identical(tx, draft, request.version).await
}

fn incomplete(path: &str) -> Error {
    Error::new(
        ErrorCode::MissingChunks,
        format!("the registry does not have all chunks of {path:?}; no version was created"),
        "push again",
    )
}

/// `highest` is the highest number known outside the reservations.
fn choose_number(last: &Reservation, highest: u64, digest: &str, requested: Option<u64>) -> Result<u64> {
    let is_retry = last.digest == digest && last.version >= highest;
    let lowest = if is_retry {
        last.version
    } else {
        last.version.max(highest).saturating_add(1)
    };
    let version = requested.unwrap_or(lowest);
    if (lowest..=VERSION_MAX).contains(&version) {
        return Ok(version);
    }
    Err(Error::new(
        ErrorCode::Conflict,
        format!(
            "version number {version} is not available: a model's numbers only increase, and its next must be from {lowest} to {VERSION_MAX}"
        ),
        "omit --version to get the next number",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_reused_only_for_the_content_that_reserved_it() {
        assert_eq!(choose_number(&Reservation::default(), 0, "a", None), Ok(1));
        let last = Reservation {
            version: 4,
            digest: "a".to_owned(),
        };
        for (highest, digest, requested, expected) in [
            (3, "a", None, Some(4)),
            (4, "a", Some(4), Some(4)),
            (3, "b", None, Some(5)),
            (4, "b", Some(4), None),
            (4, "b", Some(9), Some(9)),
            (7, "a", None, Some(8)),
            (7, "b", Some(6), None),
            (u64::MAX, "b", None, None),
        ] {
            assert_eq!(
                choose_number(&last, highest, digest, requested).ok(),
                expected,
                "{highest} {digest} {requested:?}"
            );
        }
    }
}
