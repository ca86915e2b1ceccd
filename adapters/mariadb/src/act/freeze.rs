//! Freezes commits for a switchover with `BACKUP STAGE BLOCK_COMMIT`. Nothing is committed or acknowledged afterwards,
//! so the position is final.
//!
//! Unlike `read_only=1`, this does not wait for long statements. It does wait for a commit that awaits its
//! acknowledgement. The server enforces the timeout, because an abandoned lock request would block all later commits.

use std::time::Duration;

use quorate_model::mariadb::GtidSet;

use super::ActError;
use crate::connect::Connector;
use crate::error::SqlError;
use crate::session::{Deadline, Session, cell};

/// Extra time allowed for the reply, beyond the server's own timeout.
const REPLY_MARGIN: Duration = Duration::from_millis(500);

/// A commit freeze. Dropping it closes the session that holds the lock, so commits resume.
#[derive(Debug)]
pub struct CommitFreeze {
    session: Session,
    position: GtidSet,
}

impl CommitFreeze {
    /// The final position, which covers every acknowledged write.
    #[must_use]
    pub const fn position(&self) -> &GtidSet {
        &self.position
    }

    /// Lets commits resume.
    ///
    /// # Errors
    /// If the server does not confirm. The session is closed anyway, which releases the lock.
    pub async fn thaw(mut self, limit: Duration) -> Result<(), SqlError> {
        let deadline = Deadline::after(limit);
        self.session
            .execute("thaw commits", "BACKUP STAGE END", deadline.left())
            .await?;
        self.session.close(deadline.left()).await;
        Ok(())
    }
}

/// Freezes commits on a dedicated session, and reads the position.
///
/// # Errors
/// [`ActError::NotFrozen`] if `limit` expires first. Commits then continue as before.
pub async fn freeze(connector: &Connector, limit: Duration) -> Result<CommitFreeze, ActError> {
    let deadline = Deadline::after(limit);
    let mut session = connector.connect(deadline.left()).await?;
    match block_commits(&mut session, deadline).await {
        Ok(position) => Ok(CommitFreeze { session, position }),
        Err(error) => {
            // Closing the session releases whatever stage it had reached.
            session.close(REPLY_MARGIN).await;
            // 1205 is ER_LOCK_WAIT_TIMEOUT and 1969 is ER_STATEMENT_TIMEOUT.
            let timed_out = error.is_timeout() || matches!(error.server_code(), Some(1205 | 1969));
            Err(if timed_out {
                ActError::NotFrozen { after: limit }
            } else {
                error.into()
            })
        }
    }
}

async fn block_commits(session: &mut Session, deadline: Deadline) -> Result<GtidSet, SqlError> {
    let seconds = deadline.left().as_secs_f64().max(0.01);
    let set_timeout = format!("SET SESSION max_statement_time={seconds:.3}");
    session
        .execute("bound the freeze", &set_timeout, deadline.left())
        .await?;
    for stage in ["START", "BLOCK_COMMIT"] {
        let sql = format!("BACKUP STAGE {stage}");
        session
            .execute("freeze commits", &sql, deadline.left() + REPLY_MARGIN)
            .await?;
    }
    let row = session
        .row(
            "read the frozen position",
            "SELECT @@gtid_binlog_pos",
            deadline.left() + REPLY_MARGIN,
        )
        .await?;
    let text: String = cell(&row, 0).unwrap_or_default();
    let position: GtidSet = text.parse().map_err(|_| SqlError::Unexpected {
        operation: "read the frozen position",
        detail: text,
    })?;
    // Leaves out the local GTID domain, which is not replicated.
    Ok(position.split_local().0)
}
