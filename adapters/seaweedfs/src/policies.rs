//! Serialises changes of `filer.conf` and of the policy file, Quorate's list of replication policies in the filers. The
//! filers have no compare-and-set, so writers take a lock at the master.

use std::pin::pin;

use quorate_model::UnixMillis;
use quorate_model::seaweedfs::FilerUpdate;
use tokio::time::timeout;

use crate::{Client, Error, Lock};

impl Client {
    /// Takes the lock for [`Self::update_filers`]. It is independent of the one for repairs.
    ///
    /// # Errors
    /// Another client holds it, or no master leads.
    pub async fn policy_lock(&self, client: &str) -> Result<Lock, Error> {
        Lock::take(self.leader().await?, "quorate-policy", client).await
    }

    /// Applies an update. Returns false, and writes nothing, if the policy file is not the expected one.
    ///
    /// # Errors
    /// A filer fails, or the lock is lost. The update may then be partly applied, and can be planned again.
    pub async fn update_filers(&self, update: &FilerUpdate, lock: &mut Lock, now: UnixMillis) -> Result<bool, Error> {
        if self.filer_config().await?.file != update.expected {
            return Ok(false);
        }
        // The master can grant a free lock to two simultaneous requests. Only one of them can renew it.
        lock.renew().await?;
        let unix_s = i64::try_from(now.0 / 1000).unwrap_or_default();
        let mut writing = pin!(async {
            if let Some(file) = &update.file {
                self.set_policies(file, unix_s).await?;
            }
            if update.rules.is_empty() {
                Ok(())
            } else {
                Box::pin(self.set_rules(&update.rules, unix_s)).await
            }
        });
        loop {
            let written = timeout(Lock::RENEW_EVERY, &mut writing).await;
            lock.renew().await?;
            if let Ok(written) = written {
                return written.map(|()| true);
            }
        }
    }
}
