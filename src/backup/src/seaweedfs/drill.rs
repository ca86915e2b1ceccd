//! Proves that a snapshot's objects can be read from the repository, without using the tier.

use super::batch::Batch;
use super::{BucketSummary, content, listing};
use crate::repository::{Lineage, Manifest};
use crate::{Context as _, Progress, Result};

/// Decrypts, decompresses and checks every object of a snapshot, and returns the totals.
pub async fn drill(lineage: &Lineage, manifest: &Manifest, progress: &Progress) -> Result<BucketSummary> {
    let mut total = BucketSummary::default();
    for (name, bucket) in listing::buckets(lineage, manifest).await? {
        progress.step(format!("checking bucket {name}"));
        for page in bucket.pages {
            let mut batch = Batch::new();
            for object in listing::page(lineage, manifest, &page).await? {
                let (id, bytes) = (object.content, object.head.bytes);
                let operation = format!("cannot read {:?} of bucket {name}", object.key);
                let read = async move {
                    let file = content::load(lineage, &id).await.context(&operation)?.file;
                    lineage
                        .read(&file, tokio::io::sink(), progress)
                        .await
                        .context(&operation)
                };
                batch.push(bytes, Box::pin(read)).await?;
                total.objects += 1;
                total.bytes += bytes;
            }
            batch.finish().await?;
        }
    }
    Ok(total)
}
