//! Applies the relay logs that a replica received before it was restarted.
//!
//! With GTIDs, starting replication while both threads are stopped deletes all relay logs, including transactions that
//! this node acknowledged and that may exist nowhere else. Rule: first replay them by file and offset, with only the
//! SQL thread. The starting point is found by GTID in the files, because `relay-log.info` is unreliable after a power
//! failure.
//!
//! Invariant: an acknowledged transaction is never discarded unapplied (I12 in docs/protocol.md).

use std::time::Duration;

use quorate_model::mariadb::{Gtid, GtidSet, IoThread, LOCAL_DOMAIN};

use super::relay::{Unapplied, unapplied};
use super::{ActError, drain};
use crate::observe::{Replication, observe};
use crate::parse::groups::Group;
use crate::session::{Deadline, Session};
use crate::sql::literal;

/// The result of a salvage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Salvage {
    /// The number of transactions that the salvage applied.
    pub applied: u64,
    /// The last complete transaction in the relay logs.
    pub received: GtidSet,
    /// A truncated transaction. It was never acknowledged, and is fetched again if the next source has it.
    pub unfinished: Option<Gtid>,
}

/// Applies every complete transaction in the relay logs. Must run before replication is started, after a server start
/// or after both threads were stopped. On success the node can vouch: everything that it acknowledged is applied.
///
/// It cannot detect that the relay logs were already deleted. The caller must compare [`Salvage::received`] and the
/// applied position with the node's earlier reports.
///
/// # Errors
/// If the relay logs are damaged, the applier stops with an error, or `limit` expires. A timeout can be retried.
pub async fn salvage(session: &mut Session, limit: Duration) -> Result<Salvage, ActError> {
    let deadline = Deadline::after(limit);
    let observation = observe(session, deadline.left()).await?;
    let applied = observation.applied();
    let Some(state) = observation.replication else {
        // A server that has lost its `master.info` knows of no relay logs, and cannot apply them.
        return match unapplied(session, applied.clone(), deadline).await? {
            Unapplied { count: 0, .. } => Ok(Salvage::default()),
            Unapplied { received, .. } => Err(ActError::Unapplied { received, applied }),
        };
    };
    stop_interrupted_salvage(session, &state, deadline).await?;
    if state.io != IoThread::No || (state.applier && state.by_gtid) {
        return Err(ActError::StillReplicating);
    }
    let applied = observe(session, deadline.left()).await?.applied();
    let backlog = unapplied(session, applied, deadline).await?;
    let done = Salvage {
        applied: backlog.count,
        received: backlog.received.clone(),
        unfinished: backlog.unfinished,
    };
    let Some(first) = backlog.first else { return Ok(done) };
    tracing::info!(transactions = backlog.count, from = %first.gtid, "salvaging relay logs");
    replay(session, &first, &backlog.received, deadline).await?;
    Ok(done)
}

/// Immediately applies the transactions delayed by `MASTER_DELAY`, which a failover would otherwise wait for. Does
/// nothing unless the IO thread is stopped.
///
/// # Errors
/// As [`salvage`].
pub async fn apply_delayed(session: &mut Session, limit: Duration) -> Result<(), ActError> {
    let deadline = Deadline::after(limit);
    let observation = observe(session, deadline.left()).await?;
    let delayed = |state: &Replication| !state.delay.is_zero() && state.io == IoThread::No;
    let Some(state) = observation.replication.filter(delayed) else {
        return Ok(());
    };
    tracing::warn!(delay = ?state.delay, "MASTER_DELAY is set; applying the delayed transactions now");
    session
        .execute("stop the delayed applier", "STOP SLAVE SQL_THREAD", deadline.left())
        .await?;
    salvage(session, deadline.left()).await.map(drop)
}

/// Stops the applier that a timed-out salvage left running. This is safe: in file-and-offset mode, starting it again
/// deletes no relay log.
async fn stop_interrupted_salvage(
    session: &mut Session,
    state: &Replication,
    deadline: Deadline,
) -> Result<(), ActError> {
    if !state.by_gtid && state.applier {
        session
            .execute("stop an interrupted salvage", "STOP SLAVE SQL_THREAD", deadline.left())
            .await?;
    }
    Ok(())
}

async fn replay(session: &mut Session, first: &Group, until: &GtidSet, deadline: Deadline) -> Result<(), ActError> {
    let file = first
        .start
        .file
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .into_owned();
    let change = format!(
        // The server accepts `IGNORE_DOMAIN_IDS` only in GTID mode.
        "CHANGE MASTER TO MASTER_USE_GTID=no, IGNORE_DOMAIN_IDS=(), MASTER_DELAY=0, RELAY_LOG_FILE={}, RELAY_LOG_POS={}",
        literal(&file),
        first.start.offset
    );
    session
        .execute("go to the first unapplied transaction", &change, deadline.left())
        .await?;
    // In file-and-offset mode, parallel appliers crash the server or stop at a torn tail (seen on 10.11.19).
    session
        .execute(
            "apply one by one",
            "SET GLOBAL slave_parallel_threads=0",
            deadline.left(),
        )
        .await?;
    session
        .execute("start the applier", "START SLAVE SQL_THREAD", deadline.left())
        .await?;
    drain(session, until, deadline.left()).await?;
    session
        .execute("stop the applier", "STOP SLAVE SQL_THREAD", deadline.left())
        .await?;
    session
        .execute(
            "go back to GTID",
            &format!("CHANGE MASTER TO MASTER_USE_GTID=slave_pos, IGNORE_DOMAIN_IDS=({LOCAL_DOMAIN})"),
            deadline.left(),
        )
        .await?;
    Ok(())
}
