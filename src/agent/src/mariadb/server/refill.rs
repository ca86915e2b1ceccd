//! A replica that has started gets the rows of its tables in memory, which were lost with the process.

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

/// Between two looks whether there is something to do.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The primary's tables are locked until the replica has caught up.
const LAG_MAX: Duration = Duration::from_secs(1);
/// After a failure.
const PAUSE: Duration = Duration::from_secs(5);
const LIMIT: Duration = Duration::from_secs(5);
/// Why a server whose applier was forgiving is made anew. It passes over such changes without a word.
const FORGAVE: &str = "may have skipped conflicting changes: slave_exec_mode=IDEMPOTENT was set";

/// Before anything is applied: what was lost must not stop the applier.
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

/// Says what the applier may pass over, and remembers that it was the agent who said so.
async fn allow(site: &Site, session: &mut Session, on: bool) -> Result<(), SqlError> {
    if on {
        site.mood.set_forgives(true);
    }
    tolerate(session, on, LIMIT).await?;
    site.mood.set_forgives(on);
    Ok(())
}

/// The applier was seen to pass over what does not fit. If that is not the agent's own doing, data may differ already, even if the applier
/// stands still now.
pub(super) async fn end_forgiving(site: &Site, session: &mut Session, replicates: bool) -> Result<(), SqlError> {
    // Read again: the agent may have ended it since it was seen.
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

/// Before a new primary opens: its tables in memory are what they are on every server.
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

/// Until the boot ends.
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

/// Their next change would stop the applier, so it goes on passing over rows that are missing.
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

/// None if there is no primary, or another one by now.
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
