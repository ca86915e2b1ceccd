//! Stores and reads chunks, verifying their SHA-256 both ways.

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};

use super::Catalog;
use crate::manifest::sha256;
use crate::store::chunks;
use crate::{Error, ErrorCode, Result};

/// Concurrent S3 requests without a body.
pub(super) const PARALLEL: usize = 8;
/// Another read may reach an intact copy.
const READ_ATTEMPTS: usize = 3;

pub(crate) async fn put(catalog: &Catalog, digest: &str, bytes: Bytes) -> Result<()> {
    let (actual, size) = (sha256(&bytes), bytes.len());
    if actual != digest {
        return Err(Error::invalid(
            format!("the uploaded chunk is corrupt: its SHA-256 is {actual}, not {digest}"),
            "push again",
        ));
    }
    let object = catalog.bucket.put_chunk(digest, bytes).await?;
    chunks::record(&mut catalog.store.connection().await?, digest, &object, size).await
}

pub(crate) async fn get(catalog: &Catalog, digest: &str) -> Result<Vec<u8>> {
    let hint = "push the same files again, which repairs the version";
    for _ in 0..READ_ATTEMPTS {
        let mut found = chunks::find(&mut catalog.store.connection().await?, &[digest.to_owned()]).await?;
        let Some(chunk) = found.remove(digest) else {
            return Err(Error::new(
                ErrorCode::NotFound,
                format!("the registry has no chunk {digest}"),
                hint,
            ));
        };
        match catalog.bucket.get_chunk(&chunk.object).await {
            Ok(Some(bytes)) if sha256(&bytes) == digest => return Ok(bytes),
            Ok(_) => {}
            Err(error) => {
                // A lost volume looks like an outage, and its objects still answer HEAD. A wrong mark costs one upload.
                chunks::mark_suspect(&mut catalog.store.connection().await?, digest).await?;
                return Err(error);
            }
        }
    }
    chunks::mark_suspect(&mut catalog.store.connection().await?, digest).await?;
    Err(Error::new(
        ErrorCode::Corrupt,
        format!("chunk {digest} is lost or corrupt in the registry's bucket"),
        hint,
    ))
}

/// The chunks that a push must upload.
pub(crate) async fn missing(catalog: &Catalog, mut digests: Vec<String>) -> Result<Vec<String>> {
    let mut conn = catalog.store.connection().await?;
    chunks::touch(&mut conn, &digests).await?;
    let known = chunks::find(&mut conn, &digests).await?;
    drop(conn);
    // A restored database can refer to objects that were pruned since.
    let check = |(digest, chunk): (String, chunks::Chunk)| async move {
        let exists = catalog.bucket.has_chunk(&chunk.object).await;
        exists.map(|exists| (exists && !chunk.suspect).then_some(digest))
    };
    let mut checks = stream::iter(known).map(check).buffer_unordered(PARALLEL);
    while let Some(result) = checks.next().await {
        if let Some(present) = result? {
            digests.retain(|digest| *digest != present);
        }
    }
    Ok(digests)
}
