//! SeaweedFS's admin lock, shared by the running repairs. The last one to end releases it.

use std::pin::pin;
use std::sync::{Arc, Weak};

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::Moment;
use quorate_seaweedfs::{Client, Error, Lock};
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::RepairError;

#[derive(Debug, Default)]
pub(super) struct SharedLock(Mutex<Weak<Mutex<HeldLock>>>);

#[derive(Debug)]
struct HeldLock {
    lock: Lock,
    renewed: Moment,
    lost: Option<RepairError>,
}

impl HeldLock {
    async fn renew_if_due(&mut self) -> Result<(), RepairError> {
        if self.lost.is_none() && Clock.now().since(self.renewed) >= Lock::RENEW_EVERY / 2 {
            self.renewed = Clock.now();
            self.lost = self.lock.renew().await.as_ref().err().map(lock_error);
        }
        self.lost.clone().map_or(Ok(()), Err)
    }
}

fn lock_error(error: &Error) -> RepairError {
    if matches!(error, Error::Locked(_)) {
        RepairError::LockHeld(chain(error))
    } else {
        RepairError::LockUnavailable(chain(error))
    }
}

impl SharedLock {
    /// Runs `work` under the lock, and drops it if the lock is lost.
    pub(super) async fn run_locked<T>(
        &self,
        client: &Client,
        holder: &str,
        work: impl Future<Output = T>,
    ) -> Result<T, RepairError> {
        let held = self.acquire(client, holder).await?;
        let result = async {
            let mut work = pin!(work);
            loop {
                held.lock().await.renew_if_due().await?;
                tokio::select! {
                    // After this process was suspended, the lock is checked before any further call.
                    biased;
                    () = sleep(Lock::RENEW_EVERY) => {}
                    output = &mut work => return Ok(output),
                }
            }
        }
        .await;
        let _no_acquisition_meanwhile = self.0.lock().await;
        if let Some(last) = Arc::into_inner(held) {
            last.into_inner().lock.release().await;
        }
        result
    }

    async fn acquire(&self, client: &Client, holder: &str) -> Result<Arc<Mutex<HeldLock>>, RepairError> {
        let mut current = self.0.lock().await;
        if let Some(held) = current.upgrade() {
            return Ok(held);
        }
        let renewed = Clock.now();
        let lock = client.lock(holder).await.map_err(|error| lock_error(&error))?;
        let held = Arc::new(Mutex::new(HeldLock {
            lock,
            renewed,
            lost: None,
        }));
        *current = Arc::downgrade(&held);
        Ok(held)
    }
}
