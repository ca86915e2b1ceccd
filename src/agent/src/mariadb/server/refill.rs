//! Restores the rows of MEMORY tables, which a restart loses.
//!
//! Rule: a restarted replica applies in `IDEMPOTENT` mode until it has caught up and copied the rows from the primary.
//! A server that is promoted before that empties the tables on all nodes. If anything but the agent enables that mode
//! on a replica, the data is marked as diverged.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_mariadb::memory_tables::{empty_everywhere, is_idempotent, set_idempotent, table_names};
use quorate_mariadb::{Session, SqlError};
use quorate_model::{Finding, FindingCode, Severity};
use tokio::time::sleep;

use super::ServerContext;
use crate::mariadb::machine::Event;
use crate::mariadb::memory_tables::{FillError, fetch_rows};

/// Interval between checks for work.
const POLL_EVERY: Duration = Duration::from_millis(200);
/// The copy starts only below this lag, because the primary's tables stay locked until the replica has caught up.
const LAG_MAX: Duration = Duration::from_secs(1);
/// Delay after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(5);
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// The reason recorded for rebuilding a server whose applier was in `IDEMPOTENT` mode, which skips conflicts silently.
const IDEMPOTENT_REASON: &str = "may have skipped conflicting changes: slave_exec_mode=IDEMPOTENT was set";

/// Runs before anything is applied, so that missing MEMORY rows do not stop the applier.
pub(super) async fn begin(context: &ServerContext, session: &mut Session) {
    let lost = table_names(&context.config.layout).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot check for MEMORY tables");
        None
    });
    context.snapshot.set_lacks_memory_rows(lost.is_some());
    let Some(lost) = lost else {
        if let Err(error) = switch_idempotent_mode(context, session, false).await {
            tracing::warn!(error = %chain(&error), "the applier may skip conflicting changes");
        }
        return;
    };
    let finding = finding(
        FindingCode::TableLacksRows,
        format!("it has started, and has no rows yet in {lost}"),
        "reads on this node miss these rows; promoting it would delete them everywhere",
        "wait: it gets them from the primary once it has caught up",
    );
    report(context, Some(finding)).await;
    if let Err(error) = switch_idempotent_mode(context, session, true).await {
        tracing::warn!(error = %chain(&error), "replication may stop at a MEMORY table");
    }
}

/// Enables or disables `IDEMPOTENT` mode, and records that the agent did so.
async fn switch_idempotent_mode(context: &ServerContext, session: &mut Session, on: bool) -> Result<(), SqlError> {
    if on {
        context.snapshot.set_idempotent_mode(true);
    }
    set_idempotent(session, on, QUERY_TIMEOUT).await?;
    context.snapshot.set_idempotent_mode(on);
    Ok(())
}

/// Handles an applier that was observed in `IDEMPOTENT` mode. Unless the agent enabled it, the mode is turned off, and
/// a replica is marked as diverged even if its applier is stopped by now.
pub(super) async fn end_idempotent_mode(
    context: &ServerContext,
    session: &mut Session,
    replicates: bool,
) -> Result<(), SqlError> {
    // Check again, because the agent may have changed the mode since the observation.
    if context.snapshot.idempotent_mode()
        || !is_idempotent(session, QUERY_TIMEOUT).await?
        || context.snapshot.idempotent_mode()
    {
        return Ok(());
    }
    if replicates {
        tracing::error!("the applier was set to skip conflicting changes: this node may have diverged");
        let log = context.connector.local_log();
        log.mark_diverged(IDEMPOTENT_REASON).await.map_err(SqlError::LocalLog)?;
    }
    set_idempotent(session, false, QUERY_TIMEOUT).await
}

/// Before a new primary opens, empties its unfilled MEMORY tables on all servers so that they agree.
pub(super) async fn empty_before_open(context: &ServerContext, session: &mut Session) {
    if !context.snapshot.lacks_memory_rows() {
        return;
    }
    let lost = table_names(&context.config.layout)
        .await
        .ok()
        .flatten()
        .unwrap_or_default();
    tracing::warn!(
        lost,
        "this server became primary after a restart: its MEMORY tables are empty"
    );
    let finding = finding(
        FindingCode::TableEmptied,
        format!("it became primary just after a restart, so these were emptied: {lost}"),
        "their rows: they live in memory only, and no server that could become primary had them",
        "let the application fill them again; then ALTER TABLE ... ENGINE=InnoDB. This finding remains until the server restarts",
    );
    report(context, Some(finding)).await;
    let emptied = async {
        empty_everywhere(session, &context.config.layout, QUERY_TIMEOUT).await?;
        switch_idempotent_mode(context, session, false).await
    };
    if let Err(error) = emptied.await {
        tracing::warn!(error = %chain(&error), "MEMORY tables differ between the servers");
    }
    context.snapshot.set_lacks_memory_rows(false);
}

/// Refills the tables once the replica has caught up. Runs until the server exits.
pub(super) async fn work(context: Arc<ServerContext>) {
    loop {
        sleep(POLL_EVERY).await;
        let is_caught_up = context.snapshot.lag().is_some_and(|lag| lag < LAG_MAX);
        if !context.snapshot.lacks_memory_rows() || !is_caught_up {
            continue;
        }
        match fill(&context).await {
            Ok(Some(left_out)) => {
                context.snapshot.set_lacks_memory_rows(false);
                report(&context, skipped_tables_finding(&left_out)).await;
                tracing::info!(?left_out, "MEMORY tables were reloaded");
            }
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(error = %chain(&error), "MEMORY tables are not reloaded yet");
                sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// A finding about tables that could not be copied. The applier stays in `IDEMPOTENT` mode, or their next change would
/// stop it.
fn skipped_tables_finding(left_out: &[String]) -> Option<Finding> {
    (!left_out.is_empty()).then(|| {
        finding(
            FindingCode::TableLacksRows,
            format!(
                "some MEMORY tables are still empty after a restart: {}",
                left_out.join(", ")
            ),
            "reads on this node miss these rows, and a replication error in another table could be skipped",
            "ALTER TABLE ... ENGINE=InnoDB on the primary, then restart this server",
        )
    })
}

fn finding(code: FindingCode, problem: String, lost_guarantee: &str, remedy: &str) -> Finding {
    Finding {
        code,
        severity: Severity::Warning,
        problem,
        lost_guarantee: lost_guarantee.to_owned(),
        remedy: remedy.to_owned(),
    }
}

async fn report(context: &ServerContext, finding: Option<Finding>) {
    let _agent_is_stopping = context.events.send(Event::MemoryRowsMissing(finding)).await;
}

/// Copies the rows and returns the tables that were left out. `None` if there is no primary or it changed meanwhile.
async fn fill(context: &ServerContext) -> Result<Option<Vec<String>>, FillError> {
    let mut primary = context.primary.clone();
    let Some(target) = primary.borrow_and_update().clone() else {
        return Ok(None);
    };
    let filled = async {
        let left_out = fetch_rows(&context.connector, &context.dial_context, &target).await?;
        let mut session = context.connector.connect(QUERY_TIMEOUT).await?;
        switch_idempotent_mode(context, &mut session, !left_out.is_empty()).await?;
        Ok(Some(left_out))
    };
    tokio::select! {
        filled = filled => filled,
        _changed = primary.changed() => Ok(None),
    }
}
