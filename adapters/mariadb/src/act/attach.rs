//! Makes the server a replica of a source.
//!
//! `CHANGE MASTER`, and `START SLAVE` with both threads stopped, delete the relay logs. Rule: first stop the IO thread,
//! then continue only if everything received is applied or is covered by the position that the caller supplies.
//!
//! Invariant: no received transaction is discarded unless the elected primary or a vouching ack set member has it (I12
//! in docs/protocol.md).
//!
//! The *tunnel* is the encrypted connection from this agent's relay to the primary's agent.

use std::time::Duration;

use quorate_model::mariadb::{GtidSet, LOCAL_DOMAIN};

use super::position::set_position;
use super::relay::unapplied;
use super::{ActError, stop_receiving};
use crate::observe::{Observation, max_position, observe};
use crate::secrets::Account;
use crate::session::{Deadline, Session};
use crate::sql::literal;

/// The replication source: the local agent's end of a tunnel to the primary.
#[derive(Debug, Clone)]
pub struct Source {
    /// Usually `127.0.0.1`.
    pub host: String,
    /// The relay's port.
    pub port: u16,
    /// The replication account.
    pub account: Account,
    /// The source's position in the local GTID domain. Empty if it has logged nothing there.
    pub local: GtidSet,
}

/// How to treat transactions that are received but not applied. Attaching deletes them with the relay logs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Backlog {
    /// Refuse if there are any.
    Refuse,
    /// They may be discarded up to this position, which the elected primary or a vouching ack set member has.
    CoveredBy(GtidSet),
}

/// The replication heartbeat period, in seconds.
const HEARTBEAT_SECONDS: &str = "0.25";

/// The number of parallel applier threads, which apply the transactions of one group commit concurrently. A single
/// applier falls behind a primary that uses group commit, and a new primary opens only after applying its backlog. Four
/// threads could not keep up with 32 writers.
const APPLIERS: u32 = 16;

/// Points the server at the source and starts replication. A node whose binlog is ahead of `gtid_slave_pos` is a former
/// primary, and continues from its binlog position (`MASTER_DEMOTE_TO_SLAVE`). The caller must have checked its history
/// against the timeline.
///
/// Returns once replication is started. Use [`crate::observe()`] to see whether it connects.
///
/// # Errors
/// [`ActError::Unapplied`] if this would delete received transactions that no other node is known to have.
pub async fn attach(
    session: &mut Session,
    source: &Source,
    backlog: &Backlog,
    limit: Duration,
) -> Result<(), ActError> {
    let deadline = Deadline::after(limit);
    stop_and_check_backlog(session, backlog, deadline).await?;
    session
        .execute("stop replication", "STOP ALL SLAVES", deadline.left())
        .await?;
    let observation = observe(session, deadline.left()).await?;
    let was_primary = !observation.slave_pos.covers(&observation.binlog_pos);
    let demote = if was_primary { ", MASTER_DEMOTE_TO_SLAVE=1" } else { "" };
    flush_redo_log(session, deadline).await?;
    // The tunnel is already encrypted. With TLS inside it, the agent's proxy could not recognise acknowledgements.
    let change = format!(
        "CHANGE MASTER TO MASTER_HOST={}, MASTER_PORT={}, MASTER_USER={}, MASTER_PASSWORD={}, \
         MASTER_USE_GTID=slave_pos, MASTER_HEARTBEAT_PERIOD={HEARTBEAT_SECONDS}, MASTER_CONNECT_RETRY=1, MASTER_SSL=0, MASTER_DELAY=0, \
         IGNORE_DOMAIN_IDS=({LOCAL_DOMAIN}){demote}",
        literal(&source.host),
        source.port,
        literal(&source.account.user),
        literal(source.account.password.reveal()),
    );
    change_master(session, &change, deadline).await?;
    skip_local_domain(session, &source.local, deadline).await?;
    start(session, deadline).await
}

/// Runs `CHANGE MASTER`. A full disk can leave `master.info` empty, after which the statement always fails, even after
/// a restart. `RESET SLAVE` deletes that file, and the relay logs, which `CHANGE MASTER` would delete anyway.
async fn change_master(session: &mut Session, change: &str, deadline: Deadline) -> Result<(), ActError> {
    const OPERATION: &str = "point replication at the source";
    /// ER_MASTER_INFO.
    const ER_MASTER_INFO: u16 = 1201;
    match session.execute(OPERATION, change, deadline.left()).await {
        Err(error) if error.server_code() == Some(ER_MASTER_INFO) => {
            tracing::warn!("cannot read master.info; recreating it");
            session
                .execute("forget the source", "RESET SLAVE ALL", deadline.left())
                .await?;
            session.execute(OPERATION, change, deadline.left()).await?;
        }
        changed => drop(changed?),
    }
    Ok(())
}

/// Sets `gtid_slave_pos` past the source's transactions in the local domain. Without a position in that domain, the
/// source would read all binlogs from the domain's first transaction, and fail with error 1236 if they are purged. It
/// also refuses another server's position.
async fn skip_local_domain(session: &mut Session, local: &GtidSet, deadline: Deadline) -> Result<(), ActError> {
    if local.is_empty() {
        return Ok(());
    }
    let observation = observe(session, deadline.left()).await?;
    if observation.source_local == *local {
        return Ok(());
    }
    let position: GtidSet = observation.slave_pos.iter().chain(local.iter()).collect();
    set_position(session, &position, deadline).await
}

/// Restarts replication from the same source, for example after the tunnel behind the port has moved.
///
/// # Errors
/// As [`attach`].
pub async fn repoint(session: &mut Session, backlog: &Backlog, limit: Duration) -> Result<(), ActError> {
    let deadline = Deadline::after(limit);
    stop_and_check_backlog(session, backlog, deadline).await?;
    session
        .execute("stop replication", "STOP ALL SLAVES", deadline.left())
        .await?;
    flush_redo_log(session, deadline).await?;
    start(session, deadline).await
}

/// Starts the IO and SQL threads. Both must be stopped.
async fn start(session: &mut Session, deadline: Deadline) -> Result<(), ActError> {
    let settings = format!("SET GLOBAL slave_parallel_threads={APPLIERS}, gtid_strict_mode=1");
    session
        .execute("set the number of appliers", &settings, deadline.left())
        .await?;
    session
        .execute("start replication", "START SLAVE", deadline.left())
        .await?;
    Ok(())
}

/// Flushes the redo log. Required before relay logs are deleted: InnoDB's commit of an acknowledged transaction may
/// exist only in memory, and a restart behind the boot gate would truncate it from the binlog too. Only the relay logs
/// could then restore it.
pub(super) async fn flush_redo_log(session: &mut Session, deadline: Deadline) -> Result<(), ActError> {
    session
        .execute("flush the engine's log", "FLUSH LOCAL ENGINE LOGS", deadline.left())
        .await?;
    Ok(())
}

/// Stops the IO thread, then checks that the relay logs may be deleted. Once both threads are stopped, starting either
/// deletes them.
pub(super) async fn stop_and_check_backlog(
    session: &mut Session,
    backlog: &Backlog,
    deadline: Deadline,
) -> Result<Observation, ActError> {
    let stopped = stop_receiving(session, deadline.left()).await?;
    let mut received = stopped.received;
    // After a restart the server reports no received position, so it is read from the relay log files.
    if !stopped.has_streamed {
        received = max_position(
            &received,
            &unapplied(session, stopped.applied.clone(), deadline).await?.received,
        );
    }
    let covered = match backlog {
        Backlog::Refuse => stopped.applied.covers(&received),
        Backlog::CoveredBy(elsewhere) => elsewhere.covers(&received),
    };
    if covered {
        Ok(stopped.observation)
    } else {
        Err(ActError::Unapplied {
            received,
            applied: stopped.applied,
        })
    }
}
