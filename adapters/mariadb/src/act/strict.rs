//! Sets `innodb_strict_mode`, which must be off for a replica's appliers.
//!
//! Strict mode rejects table definitions with conflicting options. It is a session variable that the binlog does not
//! record, so a client that disables it can create a table on the primary at which strict appliers would stop
//! permanently. Appliers inherit the global value when they start.

use std::time::Duration;

use super::ActError;
use crate::session::{Deadline, Session, cell};

/// Sets the global `innodb_strict_mode`, and returns its previous value.
///
/// # Errors
/// If a statement fails.
pub async fn set_innodb_strict_mode(session: &mut Session, on: bool, limit: Duration) -> Result<bool, ActError> {
    let deadline = Deadline::after(limit);
    let row = session
        .row(
            "read InnoDB's strict mode",
            "SELECT @@GLOBAL.innodb_strict_mode",
            deadline.left(),
        )
        .await?;
    let before = cell::<u8>(&row, 0) == Some(1);
    if before != on {
        let set = format!("SET GLOBAL innodb_strict_mode={}", u8::from(on));
        session
            .execute("set InnoDB's strict mode", &set, deadline.left())
            .await?;
    }
    Ok(before)
}
