//! Removes the replication configuration after a promotion.

use std::time::Duration;

use super::ActError;
use super::attach::flush_redo_log;
use crate::observe::observe;
use crate::session::{Deadline, Session};

/// Stops the appliers of a primary with semi-sync enabled and runs `RESET SLAVE ALL`, which deletes the relay logs.
/// This is separate from enabling semi-sync because it syncs several files and clients need not wait for it: nothing is
/// received or left to apply, and replication never starts automatically at boot.
///
/// # Errors
/// If a statement fails, for example because replication was started meanwhile.
pub async fn reset_replication(session: &mut Session, limit: Duration) -> Result<(), ActError> {
    let deadline = Deadline::after(limit);
    let observation = observe(session, deadline.left()).await?;
    let semi_sync_enabled = observation.semi_sync.master_enabled;
    // An unprotected primary is writable without semi-sync.
    if observation.replication.is_some() && (semi_sync_enabled || !observation.read_only) {
        session
            .execute("stop replication", "STOP ALL SLAVES", deadline.left())
            .await?;
    }
    if observation.replication.is_some() && semi_sync_enabled {
        flush_redo_log(session, deadline).await?;
        session
            .execute("forget the source", "RESET SLAVE ALL", deadline.left())
            .await?;
    }
    Ok(())
}
