//! Enables semi-sync ("arms" it) on a replica that is being promoted and has applied its relay logs. The server stays
//! read-only.
//!
//! Rule: arm only after everything received is applied and no client session can still log in the local GTID domain.
//!
//! Invariant: a commit succeeds only when another node has received it (I6 in docs/protocol.md). Arming never toggles
//! semi-sync, because disabling it releases every waiting commit (I13).

use std::time::Duration;

use quorate_model::mariadb::HISTORY_DOMAIN;

use super::attach::stop_and_check_backlog;
use super::domain::switch_to_replicated_domain;
use super::{ActError, Backlog};
use crate::contract::ACK_TIMEOUT_MS;
use crate::observe::{Observation, observe};
use crate::session::{Deadline, Session};

/// Stops the IO thread, ends every session that logs in the local GTID domain, and enables semi-sync, in that order. If
/// semi-sync were enabled earlier, the applier would wait for acknowledgements; if later, a write could commit
/// unprotected.
///
/// [`super::reset_replication`] completes the promotion and may run later. Until then the applier runs idle and the old
/// source stays configured.
///
/// # Errors
/// [`ActError::Unapplied`] if a received transaction is not applied, [`ActError::OldSessions`] if a session does not end,
/// or [`ActError::NotArmed`] if semi-sync is not on afterwards.
pub async fn arm_semi_sync(session: &mut Session, limit: Duration) -> Result<Observation, ActError> {
    let deadline = Deadline::after(limit);
    let before = stop_and_check_backlog(session, &Backlog::Refuse, deadline).await?;
    // Sessions can be killed safely only before semi-sync is on, while no commit waits for an acknowledgement.
    if !before.semi_sync.master_enabled {
        switch_to_replicated_domain(session, deadline).await?;
    }
    // Semi-sync is never toggled: disabling it would report every waiting commit as successful.
    if !before.semi_sync.master_enabled {
        session
            .execute(
                "arm semi-sync",
                "SET GLOBAL rpl_semi_sync_master_enabled=1",
                deadline.left(),
            )
            .await?;
    }
    let observation = observe(session, deadline.left()).await?;
    require_semi_sync(&observation, true)?;
    Ok(observation)
}

/// Enables or disables semi-sync on a primary. Disabling it reports all waiting commits as successful, so it is allowed
/// only after the supervisors have agreed to give up all replicas.
///
/// # Errors
/// [`ActError::NotArmed`] if semi-sync should be on and is not.
pub async fn set_semi_sync(session: &mut Session, on: bool, limit: Duration) -> Result<(), ActError> {
    let deadline = Deadline::after(limit);
    let (what, statement) = if on {
        // An operator who disabled semi-sync may have changed its other settings too.
        let all = format!(
            "SET GLOBAL rpl_semi_sync_master_timeout={ACK_TIMEOUT_MS}, GLOBAL rpl_semi_sync_master_wait_point=AFTER_SYNC, \
             GLOBAL rpl_semi_sync_master_wait_no_slave=1, GLOBAL rpl_semi_sync_master_enabled=1"
        );
        ("arm semi-sync again", all)
    } else {
        (
            "switch semi-sync off",
            "SET GLOBAL rpl_semi_sync_master_enabled=0".to_owned(),
        )
    };
    session.execute(what, &statement, deadline.left()).await?;
    require_semi_sync(&observe(session, deadline.left()).await?, on)
}

/// Checks that writes go to the replicated GTID domain (`HISTORY_DOMAIN`) and, if `protected`, that semi-sync is
/// enabled and has not fallen back to asynchronous replication.
pub(super) fn require_semi_sync(observation: &Observation, protected: bool) -> Result<(), ActError> {
    if observation.domain != HISTORY_DOMAIN {
        return Err(ActError::NotArmed {
            detail: "gtid_domain_id is not 0, and replicas acknowledge other domains without keeping them",
        });
    }
    if !protected {
        return Ok(());
    }
    if !observation.semi_sync.master_enabled {
        return Err(ActError::NotArmed {
            detail: "rpl_semi_sync_master_enabled is 0",
        });
    }
    if !observation.semi_sync.master_on {
        return Err(ActError::NotArmed {
            detail: "Rpl_semi_sync_master_status is OFF",
        });
    }
    Ok(())
}
