//! Which object holds each chunk.

use std::collections::BTreeMap;

use mysql_async::prelude::Queryable;

use super::{Locked, NOW_MS, placeholders};
use crate::Result;
use crate::wire::CHUNK_BATCH;

pub(crate) struct Chunk {
    pub(crate) object: String,
    pub(crate) size: u64,
    pub(crate) suspect: bool,
}

/// Chunks by digest.
pub(crate) type Chunks = BTreeMap<String, Chunk>;

fn from_row((digest, object, size, suspect): (String, String, u64, bool)) -> (String, Chunk) {
    (digest, Chunk { object, size, suspect })
}

pub(crate) async fn find(db: &mut impl Queryable, digests: &[String]) -> Result<Chunks> {
    let mut found = Chunks::new();
    for batch in digests.chunks(CHUNK_BATCH) {
        let sql = format!(
            "SELECT digest, object, size, suspect FROM registry_chunks WHERE digest IN ({})",
            placeholders("?", batch.len())
        );
        found.extend(db.exec_map(sql, batch.to_vec(), from_row).await?);
    }
    Ok(found)
}

/// Points a chunk to a new object. An earlier object becomes an orphan.
pub(crate) async fn record(db: &mut impl Queryable, digest: &str, object: &str, size: usize) -> Result<()> {
    let sql = format!(
        "REPLACE INTO registry_chunks (digest, object, size, suspect, used_ms) VALUES (?, ?, ?, FALSE, {NOW_MS})"
    );
    Ok(db.exec_drop(sql, (digest, object, size)).await?)
}

/// Restarts the chunks' grace period.
pub(crate) async fn touch(db: &mut impl Queryable, digests: &[String]) -> Result<()> {
    for_digests(db, &format!("UPDATE registry_chunks SET used_ms = {NOW_MS}"), digests).await
}

pub(crate) async fn mark_suspect(db: &mut impl Queryable, digest: &str) -> Result<()> {
    Ok(db
        .exec_drop("UPDATE registry_chunks SET suspect = TRUE WHERE digest = ?", (digest,))
        .await?)
}

/// Chunks that no version has, and that no push has needed since `cutoff_ms`.
pub(crate) async fn unused(tx: &mut Locked, cutoff_ms: u64, limit: usize) -> Result<Chunks> {
    let sql = "SELECT digest, object, size, suspect FROM registry_chunks c WHERE used_ms < ? \
               AND NOT EXISTS (SELECT 1 FROM registry_version_chunks v WHERE v.digest = c.digest) LIMIT ?";
    Ok(tx
        .exec_map(sql, (cutoff_ms, limit), from_row)
        .await?
        .into_iter()
        .collect())
}

pub(crate) async fn delete(tx: &mut Locked, digests: &[String]) -> Result<()> {
    for_digests(tx, "DELETE FROM registry_chunks", digests).await
}

async fn for_digests(db: &mut impl Queryable, statement: &str, digests: &[String]) -> Result<()> {
    for batch in digests.chunks(CHUNK_BATCH) {
        let sql = format!("{statement} WHERE digest IN ({})", placeholders("?", batch.len()));
        db.exec_drop(sql, batch.to_vec()).await?;
    }
    Ok(())
}
