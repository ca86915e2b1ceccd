//! Turn a drained replica into a primary whose commits wait for an acknowledgement. It stays read-only.

use std::time::Duration;

use quorate_model::mariadb::HISTORY_DOMAIN;

use super::attach::require_no_loss;
use super::domain::write_for_all;
use super::{ActError, Backlog};
use crate::contract::ACK_TIMEOUT_MS;
use crate::observe::{Facts, observe};
use crate::session::{Deadline, Session};

/// Stops receiving, ends every session that would log for this server alone, and arms semi-sync, in that order: armed earlier, the applier would wait for acknowledgements of
/// what it applies; later, a write could slip through unprotected. [`super::forget_source`] belongs to it but may come
/// later: until then an applier runs that has nothing to apply, and the server knows a source that it does not read from.
///
/// # Errors
/// [`ActError::Unapplied`] if something received is not applied; [`ActError::OldSessions`] if one does not end;
/// [`ActError::NotArmed`] if semi-sync is not on afterwards.
pub async fn arm(session: &mut Session, limit: Duration) -> Result<Facts, ActError> {
    let deadline = Deadline::after(limit);
    let before = require_no_loss(session, &Backlog::Refuse, deadline).await?;
    // Before semi-sync: while no commit waits for an acknowledgement, sessions may be killed.
    if !before.semi_sync.master_enabled {
        write_for_all(session, deadline).await?;
    }
    // Never switched off and on again: switching it off would confirm every waiting commit.
    if !before.semi_sync.master_enabled {
        session
            .execute(
                "arm semi-sync",
                "SET GLOBAL rpl_semi_sync_master_enabled=1",
                deadline.left(),
            )
            .await?;
    }
    let facts = observe(session, deadline.left()).await?;
    require_armed(&facts, true)?;
    Ok(facts)
}

/// Lets the commits of a primary wait for an acknowledgement, or for nobody. Those that wait when it is switched off are confirmed:
/// only for a primary whose replicas are all given up by agreement.
///
/// # Errors
/// [`ActError::NotArmed`] if semi-sync is not on though it should be.
pub async fn protect(session: &mut Session, on: bool, limit: Duration) -> Result<(), ActError> {
    let deadline = Deadline::after(limit);
    let (what, statement) = if on {
        // Whoever switched it off by hand may have changed what it waits for, too.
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
    require_armed(&observe(session, deadline.left()).await?, on)
}

/// Armed and nothing degraded; a primary without protection only writes for all.
pub(super) fn require_armed(facts: &Facts, protected: bool) -> Result<(), ActError> {
    if facts.domain != HISTORY_DOMAIN {
        return Err(ActError::NotArmed {
            detail: "gtid_domain_id is not 0, and replicas acknowledge other domains without keeping them",
        });
    }
    if !protected {
        return Ok(());
    }
    if !facts.semi_sync.master_enabled {
        return Err(ActError::NotArmed {
            detail: "rpl_semi_sync_master_enabled is 0",
        });
    }
    if !facts.semi_sync.master_on {
        return Err(ActError::NotArmed {
            detail: "Rpl_semi_sync_master_status is OFF",
        });
    }
    Ok(())
}
