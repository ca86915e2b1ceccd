//! Reads and changes the server's connection limit.

use std::time::Duration;

use crate::error::SqlError;
use crate::session::{Session, cell};

/// A server's connection usage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Connections {
    /// `Threads_connected`, including the agent's sessions.
    pub used: u32,
    /// `max_connections`.
    pub max: u32,
}

impl Connections {
    /// Reads the usage and the limit.
    ///
    /// # Errors
    /// If the query fails or exceeds `limit`.
    pub async fn read(session: &mut Session, limit: Duration) -> Result<Self, SqlError> {
        let sql = "SELECT CAST(VARIABLE_VALUE AS UNSIGNED), @@GLOBAL.max_connections FROM information_schema.GLOBAL_STATUS \
                   WHERE VARIABLE_NAME='THREADS_CONNECTED'";
        let row = session.row("count the connections", sql, limit).await?;
        Ok(Self {
            used: cell(&row, 0).unwrap_or_default(),
            max: cell(&row, 1).unwrap_or(u32::MAX),
        })
    }

    /// Reads only `max_connections`, which is much cheaper.
    ///
    /// # Errors
    /// If the query fails or exceeds `limit`.
    pub async fn max(session: &mut Session, limit: Duration) -> Result<u32, SqlError> {
        let sql = "SELECT @@GLOBAL.max_connections";
        let row = session.row("read the limit of connections", sql, limit).await?;
        Ok(cell(&row, 0).unwrap_or(u32::MAX))
    }

    /// Sets `max_connections` until the server restarts.
    ///
    /// # Errors
    /// If the statement fails or exceeds `limit`.
    pub async fn set_max(session: &mut Session, max: u32, limit: Duration) -> Result<(), SqlError> {
        let sql = format!("SET GLOBAL max_connections={max}");
        session.execute("allow more connections", &sql, limit).await.map(drop)
    }
}
