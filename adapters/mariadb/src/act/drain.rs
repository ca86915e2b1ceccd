//! Waits until the applier has reached a position.

use std::time::Duration;

use quorate_model::mariadb::GtidSet;

use super::ActError;
use crate::observe::{Observation, observe};
use crate::session::{Deadline, Session, cell};
use crate::sql::literal;

/// The length of one `MASTER_GTID_WAIT`. It is short because that function does not notice a stopped applier.
const WAIT_STEP: Duration = Duration::from_millis(200);
/// Extra time allowed for the server's reply.
const REPLY_MARGIN: Duration = Duration::from_secs(1);

/// Waits until everything up to `until` is applied, and returns the position reached.
///
/// # Errors
/// If the applier stops before the position, or `limit` expires.
pub async fn drain(session: &mut Session, until: &GtidSet, limit: Duration) -> Result<GtidSet, ActError> {
    let deadline = Deadline::after(limit);
    loop {
        let observation = observe(session, deadline.left().max(REPLY_MARGIN)).await?;
        let applied = observation.applied();
        if applied.covers(until) {
            return Ok(applied);
        }
        if let Err(stopped) = require_applier(&observation, until) {
            // The position is read before the thread state. In between, the applier may have finished and then stopped
            // at a torn relay log tail.
            let applied = observe(session, deadline.left().max(REPLY_MARGIN)).await?.applied();
            return applied.covers(until).then_some(applied).ok_or(stopped);
        }
        if deadline.has_expired() {
            return Err(ActError::NotDrained {
                until: until.clone(),
                applied,
                after: limit,
            });
        }
        let wait_step = deadline.left().min(WAIT_STEP);
        let sql = format!(
            "SELECT MASTER_GTID_WAIT({}, {})",
            literal(&until.to_string()),
            wait_step.as_secs_f64()
        );
        let answer = session
            .row("wait for the applier", &sql, wait_step + REPLY_MARGIN)
            .await?;
        let _reached_or_not: Option<i64> = cell(&answer, 0);
    }
}

fn require_applier(observation: &Observation, until: &GtidSet) -> Result<(), ActError> {
    let stopped = |why: String| {
        Err(ActError::ApplierStopped {
            until: until.clone(),
            why,
        })
    };
    match &observation.replication {
        Some(replication) if replication.applier => Ok(()),
        Some(replication) => stopped(
            replication
                .applier_error
                .as_ref()
                .map_or_else(|| "it was stopped manually".to_owned(), |error| error.report().text),
        ),
        None => stopped("this server does not replicate".to_owned()),
    }
}
