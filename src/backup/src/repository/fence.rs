//! Keeps a replaced backup worker from changing a lineage. Such a worker may have lost only its supervisors, and still reach the
//! repository.
//!
//! The active worker records its claim in the lineage, and every worker reads that record before each change.

use serde::{Deserialize, Serialize};

use super::Lineage;
use super::store::to_json;
use crate::{Error, Result};

const CLAIM: &str = "records/worker.json";

/// A worker's right to change a lineage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claim {
    /// The Raft index of an order that names this worker.
    pub(crate) index: u64,
    /// The worker's process.
    pub(crate) instance: u64,
}

impl Lineage {
    /// Fences all workers with an earlier claim.
    pub(crate) async fn claimed(mut self, claim: Claim) -> Result<Self> {
        self.claim = Some(claim);
        self.confirm_claim().await?;
        Ok(self)
    }

    /// Fails if a later worker has claimed the lineage.
    pub(super) async fn confirm_claim(&self) -> Result<()> {
        let Some(own) = self.claim else { return Ok(()) };
        let content = Box::pin(self.store().get(&self.path(CLAIM))).await?;
        match content.and_then(|content| serde_json::from_slice::<Claim>(&content).ok()) {
            Some(stored) if stored.instance == own.instance => Ok(()),
            Some(stored) if stored.index > own.index => Err(Error::failed(
                "another backup worker has taken over the repository; stop this one, or reconnect it to the supervisors",
            )),
            _ => {
                // A full repository must still be pruned. The next change records the claim.
                if let Err(error) = Box::pin(self.store().put(&self.path(CLAIM), to_json(&own)?)).await {
                    tracing::warn!(%error, "cannot fence earlier backup workers");
                }
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repository::{Repository, RepositoryConfig};

    #[tokio::test]
    async fn a_replaced_worker_neither_writes_nor_deletes() {
        let dir = quorate_testkit::scratch().unwrap();
        let repository = Repository::create(&RepositoryConfig::folder(dir.path())).await.unwrap();
        let lineage = repository.begin_lineage("one", "main").await.unwrap();
        let claim = |index, instance| lineage.clone().claimed(Claim { index, instance });
        let old = claim(5, 1).await.unwrap();
        old.put_record("drill", &1).await.unwrap();
        let new = claim(9, 2).await.unwrap();
        assert!(old.put_record("drill", &2).await.is_err() && old.remove_record("drill").await.is_err());
        assert!(claim(5, 1).await.is_err());
        assert_eq!(new.record("drill").await.unwrap(), Some(1));
        claim(12, 1).await.unwrap().remove_record("drill").await.unwrap();
    }
}
