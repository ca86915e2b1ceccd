//! Versions, and the last number reserved for each model.

use mysql_async::Value;
use mysql_async::prelude::Queryable;

use super::{Locked, NOW_MS, placeholders};
use crate::manifest::Manifest;
use crate::wire::{CHUNK_BATCH, VersionView};
use crate::{Error, ErrorCode, Result};

/// A validated version that has no number yet.
pub(crate) struct Draft<'a> {
    pub(crate) model: &'a str,
    pub(crate) author: &'a str,
    pub(crate) digest: String,
    pub(crate) size: u64,
    pub(crate) manifest_json: String,
    /// Distinct digests.
    pub(crate) chunks: Vec<String>,
}

/// A number that belongs to this content, even if its push never commits.
#[derive(Default)]
pub(crate) struct Reservation {
    pub(crate) version: u64,
    pub(crate) digest: String,
}

/// The versions of one model or of all, sorted, without their pools.
pub(crate) async fn list(db: &mut impl Queryable, model: Option<&str>) -> Result<Vec<VersionView>> {
    let sql = "SELECT model, version, digest, size, author, created_ms FROM registry_versions \
               WHERE ? IS NULL OR model = ? ORDER BY model, version";
    let view = |(model, version, digest, size, author, created_ms)| VersionView {
        model,
        version,
        digest,
        size,
        author,
        created_ms,
        pools: Vec::new(),
    };
    Ok(db.exec_map(sql, (model, model), view).await?)
}

pub(crate) async fn manifest(db: &mut impl Queryable, model: &str, version: u64) -> Result<Manifest> {
    let sql = "SELECT digest, manifest FROM registry_versions WHERE model = ? AND version = ?";
    let row: Option<(String, String)> = db.exec_first(sql, (model, version)).await?;
    let (digest, json) = row.ok_or_else(|| {
        Error::new(
            ErrorCode::NotFound,
            format!("the registry has no version {version} of model `{model}`"),
            "`quorate model list` shows the versions",
        )
    })?;
    let manifest = serde_json::from_str::<Manifest>(&json)
        .ok()
        .filter(|manifest| manifest.digest() == digest);
    manifest.ok_or_else(|| {
        let message = format!("the manifest of version {version} of model `{model}` does not match its SHA-256");
        Error::new(
            ErrorCode::Corrupt,
            message,
            "push the model again, with a new number in --version",
        )
    })
}

/// The newest version with the draft's content, and with the number `requested` if there is one.
pub(crate) async fn find_identical(tx: &mut Locked, draft: &Draft<'_>, requested: Option<u64>) -> Result<Option<u64>> {
    let sql = "SELECT version FROM registry_versions WHERE model = ? AND digest = ?";
    let found: Vec<u64> = tx.exec(sql, (draft.model, draft.digest.as_str())).await?;
    Ok(found
        .into_iter()
        .filter(|version| requested.is_none_or(|it| it == *version))
        .max())
}

pub(crate) async fn last_reservation(tx: &mut Locked, model: &str) -> Result<Reservation> {
    let sql = "SELECT last_version, last_digest FROM registry_models WHERE model = ?";
    let row: Option<(u64, String)> = tx.exec_first(sql, (model,)).await?;
    Ok(row
        .map(|(version, digest)| Reservation { version, digest })
        .unwrap_or_default())
}

pub(crate) async fn reserve(tx: &mut Locked, draft: &Draft<'_>, version: u64) -> Result<()> {
    let sql = "REPLACE INTO registry_models (model, last_version, last_digest) VALUES (?, ?, ?)";
    Ok(tx.exec_drop(sql, (draft.model, version, draft.digest.as_str())).await?)
}

pub(crate) async fn insert(tx: &mut Locked, draft: &Draft<'_>, version: u64) -> Result<()> {
    let sql = format!(
        "INSERT INTO registry_versions (model, version, digest, size, author, manifest, created_ms) VALUES (?, ?, ?, ?, ?, ?, {NOW_MS})"
    );
    let row = (
        draft.model,
        version,
        draft.digest.as_str(),
        draft.size,
        draft.author,
        draft.manifest_json.as_str(),
    );
    tx.exec_drop(sql, row).await?;
    for batch in draft.chunks.chunks(CHUNK_BATCH) {
        let sql = format!(
            "INSERT INTO registry_version_chunks (model, version, digest) VALUES {}",
            placeholders("(?, ?, ?)", batch.len())
        );
        let values: Vec<Value> = batch
            .iter()
            .flat_map(|digest| {
                [
                    Value::from(draft.model),
                    Value::from(version),
                    Value::from(digest.as_str()),
                ]
            })
            .collect();
        tx.exec_drop(sql, values).await?;
    }
    Ok(())
}

/// Deletes a version, and ends the grace period of its chunks.
pub(crate) async fn delete(tx: &mut Locked, model: &str, version: u64) -> Result<()> {
    for sql in [
        "UPDATE registry_chunks JOIN registry_version_chunks USING (digest) SET used_ms = 0 WHERE model = ? AND version = ?",
        "DELETE FROM registry_version_chunks WHERE model = ? AND version = ?",
        "DELETE FROM registry_versions WHERE model = ? AND version = ?",
    ] {
        tx.exec_drop(sql, (model, version)).await?;
    }
    Ok(())
}
