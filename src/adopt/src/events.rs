//! Scheduled events. They exist only where the applications write, or where the scheduler is off, so that none runs twice.

use quorate_copy::{Program, Session};

use crate::error::Result;
use crate::scope::Scope;

pub(crate) async fn read(session: &mut Session, scope: &Scope) -> Result<Vec<Program>> {
    let mut events = Vec::new();
    for database in session
        .all::<String>("SELECT DISTINCT db FROM mysql.event ORDER BY 1")
        .await?
    {
        if scope.includes(&database) {
            events.extend(Program::events(session, &database).await?);
        }
    }
    Ok(events)
}

/// The origin's events, with the target's names for their time zones.
pub(crate) async fn translated(origin: &mut Session, target: &mut Session, scope: &Scope) -> Result<Vec<Program>> {
    let mut events = read(origin, scope).await?;
    for event in &mut events {
        event.translate_zone(origin, target).await?;
    }
    Ok(events)
}
