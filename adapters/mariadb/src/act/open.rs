//! Makes a primary writable.

use std::time::Duration;

use super::ActError;
use super::arm::require_semi_sync;
use crate::observe::{Observation, observe};
use crate::session::{Deadline, Session};

/// Whether the event scheduler runs. Only one node of a cluster may run it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EventScheduler {
    /// The scheduler stays as it is at boot: off.
    Off,
    /// The scheduler runs on this primary.
    On,
}

/// Sets `read_only=0` on an armed primary. Refuses if clients would log in the local GTID domain, or if semi-sync is
/// off and `protected` is set: commits would then succeed without another node having them.
///
/// # Errors
/// [`ActError::NotArmed`], or a statement fails.
pub async fn open_writes(
    session: &mut Session,
    events: EventScheduler,
    protected: bool,
    limit: Duration,
) -> Result<Observation, ActError> {
    let deadline = Deadline::after(limit);
    let mut observation = observe(session, deadline.left()).await?;
    require_semi_sync(&observation, protected)?;
    session
        .execute("open writes", "SET GLOBAL read_only=0", deadline.left())
        .await?;
    observation.read_only = false;
    // The primary's data is authoritative, so an earlier local change no longer counts as divergence.
    session.local_log().clear_divergence().await?;
    if events == EventScheduler::On {
        session
            .execute(
                "start the event scheduler",
                "SET GLOBAL event_scheduler=ON",
                deadline.left(),
            )
            .await?;
    }
    Ok(observation)
}
