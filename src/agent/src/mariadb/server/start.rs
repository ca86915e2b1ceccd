//! Starts the server, first truncating a former primary's unreplicated tail if the state machine requires it.
//!
//! Rule: the data is durably marked as possibly diverged (the *suspect mark*) before the agent truncates the binlog.
//! After crash recovery, the mark is cleared only if InnoDB had committed nothing beyond the truncation point.
//! Invariant: tables that may contain a transaction that the binlog no longer shows stay marked, so the node is
//! rebuilt.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use quorate_mariadb::config::ServerConfig;
use quorate_mariadb::identity::Identity;
use quorate_mariadb::parse::groups::LogOffset;
use quorate_mariadb::process::{ProcessError, Server};
use quorate_mariadb::tail::{self, Tail, is_within, last_engine_commit};
use quorate_model::legacy::DataMark;
use quorate_model::mariadb::{ExitKind, ExitReason};

use super::ServerContext;
use crate::mariadb::machine::BinlogRecovery;
use quorate_api::chain;

/// A larger error log is rotated at the next start; one old file is kept.
pub(super) const ERROR_LOG_MAX: u64 = 16 * 1024 * 1024;

/// A binlog truncation that has yet to be verified: InnoDB must not have committed anything beyond it.
#[derive(Debug)]
pub(super) struct UnverifiedTruncation {
    /// Where the binlog was truncated.
    cut: LogOffset,
    /// Where the error log ended before the start.
    log_from: u64,
}

#[derive(Debug, thiserror::Error)]
#[error("its data files are gone: {}", datadir.display())]
struct DataMissing {
    datadir: PathBuf,
}

/// Classifies an error of [`start`].
pub(super) fn exit_reason(error: &ProcessError) -> ExitReason {
    let kind = match error {
        ProcessError::Spawn { source, .. } if source.get_ref().is_some_and(|cause| cause.is::<DataMissing>()) => {
            ExitKind::DataMissing
        }
        _ => ExitKind::Other,
    };
    ExitReason::new(kind, chain(error))
}

/// Starts the server with the given part of its binlog. Also returns any truncation that must be verified.
pub(super) async fn start(
    context: &Arc<ServerContext>,
    binlog: BinlogRecovery,
) -> Result<(Server, Option<UnverifiedTruncation>), ProcessError> {
    let spawn_error = |source| ProcessError::Spawn {
        program: context.launch.binaries.server.clone(),
        source,
    };
    let (keeps_binlog, cut) = truncate_tail(context, binlog).await;
    let context = context.clone();
    let started = tokio::task::spawn_blocking(move || {
        let log_from = prepare(&context, keeps_binlog)?;
        // No server may run unwatched, so a log that cannot be opened fails the start.
        let layout = &context.config.layout;
        context
            .binlog
            .follow(&layout.error_log(), log_from, &layout.binlog_index())?;
        let server = Server::start(&context.launch).map_err(io::Error::other);
        server.map(|server| {
            context.local_server.started(server.pid());
            (server, cut.map(|cut| UnverifiedTruncation { cut, log_from }))
        })
    });
    match started.await {
        Ok(result) => result.map_err(spawn_error),
        Err(error) => Err(ProcessError::Signal(io::Error::other(error))),
    }
}

/// Truncates the binlog if required. Returns whether the server must keep the rest, and the truncation point. If that
/// is not possible, the server's own truncation applies, and this node may then lack transactions that others have
/// received.
async fn truncate_tail(context: &ServerContext, binlog: BinlogRecovery) -> (bool, Option<LogOffset>) {
    let end = match binlog {
        BinlogRecovery::Truncated => return (false, None),
        BinlogRecovery::Kept => {
            tracing::info!("the whole binlog is replicated; keeping it");
            return (true, None);
        }
        BinlogRecovery::KeptUpTo(end) => end,
    };
    // Mark the data first, so that a crash of the agent before the verification leaves it suspect.
    let log = context.connector.local_log();
    if !matches!(
        log.mark_diverged_durably(DataMark::UnverifiedTruncation.encode()).await,
        Ok(true)
    ) {
        return (false, None);
    }
    let index = context.config.layout.binlog_index();
    let upto = end.clone();
    let cut = tokio::task::spawn_blocking(move || tail::cut(&index, &upto)).await;
    match cut {
        Ok(Ok(Tail::Truncated(cut_point))) => {
            tracing::info!(%end, file = %cut_point.file.display(), offset = cut_point.offset, "truncated unreplicated transactions");
            return (true, Some(cut_point));
        }
        Ok(Ok(Tail::NothingToTruncate)) => {
            clear_suspect_mark(context).await;
            return (true, None);
        }
        Ok(Ok(Tail::NonTransactional)) => {
            // The server cannot truncate this tail either, and would refuse to start. Keeping it makes the divergence
            // visible.
            tracing::info!("cannot roll back unreplicated transactions; the node needs a rebuild");
            clear_suspect_mark(context).await;
            return (true, None);
        }
        Ok(Ok(Tail::Mixed)) => {
            tracing::info!("cannot truncate only the unreplicated transactions; leaving truncation to the server");
        }
        Ok(Err(error)) => tracing::warn!(error = %chain(&error), "the binlog cannot be cut: the server truncates"),
        Err(_) => {}
    }
    clear_suspect_mark(context).await;
    (false, None)
}

async fn clear_suspect_mark(context: &ServerContext) {
    if let Err(error) = context.connector.local_log().clear_divergence().await {
        tracing::warn!(error = %chain(&error), "the data stays marked as diverged");
    }
}

/// Whether the `mysql` schema exists, without which no server starts, wherever its other files are. An agent
/// initialises a data directory only at its own startup.
pub(super) fn has_data(datadir: &Path) -> io::Result<bool> {
    datadir.join("mysql").try_exists()
}

/// Clears the suspect mark if InnoDB had committed nothing beyond the truncation point. It has if a session was killed
/// during its semi-sync wait; the mark then stays, and the node needs a rebuild.
pub(super) async fn verify_truncation(context: &ServerContext, unverified: UnverifiedTruncation) {
    let log = context.config.layout.error_log();
    let cut = unverified.cut.clone();
    let found = tokio::task::spawn_blocking(move || {
        let engine = last_engine_commit(&log, unverified.log_from)?;
        if let Some(Err(error)) = engine.as_ref().map(|engine| tail::discard_rolled_back(&cut, engine)) {
            tracing::warn!(%error, "cannot drop rolled-back transactions from the saved end of the binlog");
        }
        io::Result::Ok(engine)
    })
    .await;
    match found {
        Ok(Ok(Some(engine))) if is_within(&engine, &unverified.cut) => clear_suspect_mark(context).await,
        found => tracing::error!(?found, cut = ?unverified.cut, "the tables may hold an unacknowledged commit"),
    }
}

/// Trims the binlog and writes the configuration; returns where the error log ends.
fn prepare(context: &ServerContext, keeps_binlog: bool) -> io::Result<u64> {
    let datadir = context.config.layout.datadir();
    if !has_data(&datadir)? {
        return Err(io::Error::other(DataMissing { datadir }));
    }
    match tail::truncate_torn_transaction(&context.config.layout.binlog_index()) {
        Ok(Some(LogOffset { file, offset })) => {
            tracing::warn!(file = %file.display(), offset, "truncated a partially written transaction");
        }
        Ok(None) => {}
        Err(error) => tracing::warn!(error = %chain(&error), "the end of the binlog cannot be checked"),
    }
    // Read the identity again, because a rebuild changes the server id.
    let found = Identity::read(&context.config.layout.datadir()).map_err(io::Error::other)?;
    let mut config = ServerConfig {
        server_id: found.map_or(context.config.server_id, |identity| identity.server_id),
        ..context.config.clone()
    };
    config.tuning.binlog_retention = super::retention::expiry(context);
    if keeps_binlog {
        config.write_keeping_binlog()?;
    } else {
        config.write()?;
    }
    let log = context.config.layout.error_log();
    match fs::metadata(&log) {
        Ok(found) if found.len() > ERROR_LOG_MAX => fs::rename(&log, log.with_extension("log.1")).map(|()| 0),
        Ok(found) => Ok(found.len()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        Err(error) => Err(error),
    }
}
