//! Restores the rows of MEMORY tables, which a restart loses.
//!
//! Rule: a restarted replica applies in `IDEMPOTENT` mode until it has caught up and copied the rows from the primary.
//! A server that is promoted before that empties the tables on all nodes. If anything but the agent enables that mode
//! on a replica, the data is marked as diverged.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_mariadb::memory_tables::{empty_everywhere, listed, tolerate, tolerates};
use quorate_mariadb::{Session, SqlError};
use quorate_model::{Finding, Severity};
use tokio::time::sleep;

use super::Site;
use crate::mariadb::machine::Event;
use crate::mariadb::memory_tables::{FillError, take};

/// Interval between checks for work.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The copy starts only below this lag, because the primary's tables stay locked until the replica has caught up.
const LAG_MAX: Duration = Duration::from_secs(1);
/// Delay after a failure.
const PAUSE: Duration = Duration::from_secs(5);
const LIMIT: Duration = Duration::from_secs(5);
/// The reason recorded for rebuilding a server whose applier was in `IDEMPOTENT` mode, which skips conflicts silently.
const FORGAVE: &str = "may have skipped conflicting changes: slave_exec_mode=IDEMPOTENT was set";

/// Runs before anything is applied, so that missing MEMORY rows do not stop the applier.
pub(super) async fn begin(site: &Site, session: &mut Session) {
    let lost = listed(&site.config.layout).await.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot check for MEMORY tables");
        None
    });
    site.mood.set_lacks_rows(lost.is_some());
    let Some(lost) = lost else {
        if let Err(error) = allow(site, session, false).await {
            tracing::warn!(error = %chain(&error), "the applier may skip conflicting changes");
        }
        return;
    };
    let finding = finding(
        "table.lacks_rows",
        format!("it has started, and has no rows yet in {lost}"),
        "reads on this node miss these rows; promoting it would delete them everywhere",
        "wait: it gets them from the primary once it has caught up",
    );
    tell(site, Some(finding)).await;
    if let Err(error) = allow(site, session, true).await {
        tracing::warn!(error = %chain(&error), "replication may stop at a MEMORY table");
    }
}

/// Enables or disables `IDEMPOTENT` mode, and records that the agent did so.
async fn allow(site: &Site, session: &mut Session, on: bool) -> Result<(), SqlError> {
    if on {
        site.mood.set_forgives(true);
    }
    tolerate(session, on, LIMIT).await?;
    site.mood.set_forgives(on);
    Ok(())
}

/// Handles an applier that was observed in `IDEMPOTENT` mode. Unless the agent enabled it, the mode is turned off, and
/// a replica is marked as diverged even if its applier is stopped by now.
pub(super) async fn end_forgiving(site: &Site, session: &mut Session, replicates: bool) -> Result<(), SqlError> {
    // Check again, because the agent may have changed the mode since the observation.
    if site.mood.forgives() || !tolerates(session, LIMIT).await? || site.mood.forgives() {
        return Ok(());
    }
    if replicates {
        tracing::error!("the applier was set to skip conflicting changes: this node may have diverged");
        let log = site.connector.local_log();
        log.suspect(FORGAVE).await.map_err(SqlError::LocalLog)?;
    }
    tolerate(session, false, LIMIT).await
}

/// Before a new primary opens, empties its unfilled MEMORY tables on all servers so that they agree.
pub(super) async fn settle(site: &Site, session: &mut Session) {
    if !site.mood.lacks_rows() {
        return;
    }
    let lost = listed(&site.config.layout).await.ok().flatten().unwrap_or_default();
    tracing::warn!(
        lost,
        "this server became primary after a restart: its MEMORY tables are empty"
    );
    let finding = finding(
        "table.emptied",
        format!("it became primary just after a restart, so these were emptied: {lost}"),
        "their rows: they live in memory only, and no server that could become primary had them",
        "let the application fill them again; then ALTER TABLE ... ENGINE=InnoDB. This finding remains until the server restarts",
    );
    tell(site, Some(finding)).await;
    let settled = async {
        empty_everywhere(session, &site.config.layout, LIMIT).await?;
        allow(site, session, false).await
    };
    if let Err(error) = settled.await {
        tracing::warn!(error = %chain(&error), "MEMORY tables differ between the servers");
    }
    site.mood.set_lacks_rows(false);
}

/// Refills the tables once the replica has caught up. Runs until the boot ends.
pub(super) async fn work(site: Arc<Site>) {
    loop {
        sleep(LOOK_EVERY).await;
        let is_near = site.mood.lag().is_some_and(|lag| lag < LAG_MAX);
        if !site.mood.lacks_rows() || !is_near {
            continue;
        }
        match fill(&site).await {
            Ok(Some(left_out)) => {
                site.mood.set_lacks_rows(false);
                tell(&site, without_rows(&left_out)).await;
                tracing::info!(?left_out, "MEMORY tables were reloaded");
            }
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(error = %chain(&error), "MEMORY tables are not reloaded yet");
                sleep(PAUSE).await;
            }
        }
    }
}

/// A finding about tables that could not be copied. The applier stays in `IDEMPOTENT` mode, or their next change would
/// stop it.
fn without_rows(left_out: &[String]) -> Option<Finding> {
    (!left_out.is_empty()).then(|| {
        finding(
            "table.lacks_rows",
            format!(
                "some MEMORY tables are still empty after a restart: {}",
                left_out.join(", ")
            ),
            "reads on this node miss these rows, and a replication error in another table could be skipped",
            "ALTER TABLE ... ENGINE=InnoDB on the primary, then restart this server",
        )
    })
}

fn finding(code: &str, problem: String, lost_guarantee: &str, remedy: &str) -> Finding {
    Finding {
        code: code.to_owned(),
        severity: Severity::Warning,
        problem,
        lost_guarantee: lost_guarantee.to_owned(),
        remedy: remedy.to_owned(),
    }
}

async fn tell(site: &Site, finding: Option<Finding>) {
    let _agent_is_stopping = site.events.send(Event::LacksRows(finding)).await;
}

/// Copies the rows and returns the tables that were left out. `None` if there is no primary or it changed meanwhile.
async fn fill(site: &Site) -> Result<Option<Vec<String>>, FillError> {
    let mut primary = site.primary.clone();
    let Some(target) = primary.borrow_and_update().clone() else {
        return Ok(None);
    };
    let filled = async {
        let left_out = take(&site.connector, &site.caller, &target).await?;
        let mut session = site.connector.connect(LIMIT).await?;
        allow(site, &mut session, !left_out.is_empty()).await?;
        Ok(Some(left_out))
    };
    tokio::select! {
        filled = filled => filled,
        _changed = primary.changed() => Ok(None),
    }
}
