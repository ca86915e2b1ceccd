//! Restarts only the IO thread. This is the fast way to follow a new primary behind the same relay port.

use std::time::Duration;

use quorate_model::mariadb::IoThread;

use super::{ActError, Source};
use crate::observe::observe;
use crate::session::{Deadline, Session};

/// Starts the IO thread if nothing else is needed: the relay port is the same, replication uses GTIDs, the applier is
/// still running, and the source has no new local-domain transactions to skip. The server then continues after the last
/// transaction that it received, and keeps its relay logs, which are deleted only if both threads were stopped.
///
/// Returns whether it started the thread. If not, use [`super::attach`].
///
/// # Errors
/// If a statement fails.
pub async fn resume(session: &mut Session, source: &Source, limit: Duration) -> Result<bool, ActError> {
    let deadline = Deadline::after(limit);
    let observation = observe(session, deadline.left()).await?;
    let can_resume = observation.replication.as_ref().is_some_and(|replication| {
        replication.by_gtid
            && replication.applier
            && replication.io == IoThread::No
            && replication.source_port == source.port
            && !replication.io_pos.is_empty()
            // `local` and `io_local` are the source's and the IO thread's positions in the local GTID domain.
            && (source.local.is_empty() || source.local == replication.io_local)
    });
    if can_resume {
        session
            .execute("go on receiving", "START SLAVE IO_THREAD", deadline.left())
            .await?;
    }
    Ok(can_resume)
}
