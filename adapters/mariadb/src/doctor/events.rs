//! Scheduled events that run nowhere.

use quorate_model::{Finding, FindingCode, Severity};

use super::Role;
use crate::error::SqlError;
use crate::session::{Deadline, Session, cell};

/// How many events a finding names.
const NAMED_MAX: usize = 5;

pub(super) async fn check(session: &mut Session, role: Role, deadline: Deadline) -> Result<Vec<Finding>, SqlError> {
    if !role.is_open() {
        return Ok(Vec::new());
    }
    let sql = "SELECT CONCAT(EVENT_SCHEMA, '.', EVENT_NAME) FROM information_schema.EVENTS \
               WHERE STATUS = 'SLAVESIDE_DISABLED' ORDER BY 1";
    let rows = session
        .rows("check for events that run nowhere", sql, deadline.left())
        .await?;
    if rows.is_empty() {
        return Ok(check_scheduler_off(session, deadline).await?.into_iter().collect());
    }
    let named: Vec<String> = rows.iter().take(NAMED_MAX).filter_map(|row| cell(row, 0)).collect();
    let more = match rows.len().saturating_sub(NAMED_MAX) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    Ok(vec![Finding {
        code: FindingCode::EventRunsNowhere,
        severity: Severity::Warning,
        problem: format!("scheduled events run on no node: {}{more}", named.join(", ")),
        lost_guarantee: "a transparent failover: these scheduled events no longer run".to_owned(),
        remedy:
            "on the primary: ALTER EVENT ... ENABLE for those that should run, ALTER EVENT ... DISABLE for the others; the agent's \
                 log shows why each was skipped"
                .to_owned(),
    }])
}

/// Reports enabled events while the scheduler is off, which an operator may have disabled and forgotten.
async fn check_scheduler_off(session: &mut Session, deadline: Deadline) -> Result<Option<Finding>, SqlError> {
    let sql =
        "SELECT COUNT(*) FROM information_schema.EVENTS WHERE STATUS = 'ENABLED' AND @@GLOBAL.event_scheduler <> 'ON'";
    let row = session.row("check whether events run", sql, deadline.left()).await?;
    let enabled_events = cell::<u64>(&row, 0).filter(|events| *events > 0);
    Ok(enabled_events.map(|events| Finding {
        code: FindingCode::EventRunsNowhere,
        severity: Severity::Warning,
        problem: format!("event_scheduler is off on the primary: {events} scheduled events run on no node"),
        lost_guarantee: "these scheduled events do not run".to_owned(),
        remedy: "on the primary: SET GLOBAL event_scheduler=ON".to_owned(),
    }))
}
