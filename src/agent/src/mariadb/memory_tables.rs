//! Copies the rows of `ENGINE=MEMORY` tables from the primary's agent to a replica that has restarted.
//!
//! The primary's agent sends `Locked`, one `Statement` per statement, and `AllSent`. The replica's agent replies with `Filled`. The
//! primary's agent then releases its locks and sends `LockHeldThroughout`.

use std::time::Duration;

use quorate_api::link::{LinkError, Purpose, receive, send};
use quorate_mariadb::act::{ActError, drain};
use quorate_mariadb::memory_tables::{LockedTables, fill, prepare_fill_session};
use quorate_mariadb::{Connector, Layout, SqlError};
use quorate_model::mariadb::GtidSet;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use crate::mariadb::feed::{DialContext, DialError, dial};
use crate::mariadb::machine::SourceEndpoint;
use quorate_api::chain;

/// Timeout of one statement.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum time for which writes to these tables are blocked.
const LOCK_TIME_MAX: Duration = Duration::from_secs(10);

/// A message from the primary's agent.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum PrimaryMessage {
    /// The tables are locked against writes, and all earlier writes are in the binlog up to `position`.
    #[serde(rename = "held")]
    Locked { position: GtidSet, left_out: Vec<String> },
    /// A statement that transfers some of the rows.
    #[serde(rename = "run")]
    Statement { sql: String },
    /// All statements have been sent.
    #[serde(rename = "all")]
    AllSent,
    /// The lock was held throughout, so the copy is consistent.
    #[serde(rename = "still_held")]
    LockHeldThroughout,
    /// The transfer failed.
    Failed { why: String },
}

/// The replica's reply to [`PrimaryMessage::AllSent`].
#[derive(Debug, Serialize, Deserialize)]
struct Filled {}

/// Why a replica could not fill its MEMORY tables.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FillError {
    #[error("cannot query the primary")]
    Dial(#[from] DialError),
    #[error("the connection to the primary broke")]
    Link(#[from] LinkError),
    #[error("the primary did not return the rows: {0}")]
    Refused(String),
    #[error("the replica has not caught up")]
    Behind(#[from] ActError),
    #[error("the replica rejected the rows")]
    Sql(#[from] SqlError),
}

/// Sends the rows of the MEMORY tables to a replica. Writes to the tables are blocked meanwhile.
pub(crate) async fn send_rows(
    connector: &Connector,
    layout: &Layout,
    mut to: impl AsyncRead + AsyncWrite + Unpin,
) -> Result<(), LinkError> {
    let transfer = async {
        let mut locked = LockedTables::on(connector, layout, QUERY_TIMEOUT).await?;
        let lock_message = PrimaryMessage::Locked {
            position: locked.position.clone(),
            left_out: std::mem::take(&mut locked.skipped),
        };
        send(&mut to, &lock_message).await?;
        while let Some(statements) = locked.next(QUERY_TIMEOUT).await? {
            for sql in statements {
                send(&mut to, &PrimaryMessage::Statement { sql }).await?;
            }
        }
        send(&mut to, &PrimaryMessage::AllSent).await?;
        let Filled {} = receive(&mut to).await?;
        locked.release(QUERY_TIMEOUT).await?;
        Ok::<(), FillError>(())
    };
    let last = match timeout(LOCK_TIME_MAX, transfer).await {
        Ok(Ok(())) => PrimaryMessage::LockHeldThroughout,
        Ok(Err(FillError::Link(error))) => return Err(error),
        Ok(Err(error)) => PrimaryMessage::Failed { why: chain(&error) },
        Err(_) => PrimaryMessage::Failed {
            why: format!("it took longer than {LOCK_TIME_MAX:?}"),
        },
    };
    send(&mut to, &last).await
}

/// Fills this replica's MEMORY tables. Returns the tables that were left out, each with the reason.
pub(crate) async fn fetch_rows(
    connector: &Connector,
    dial_context: &DialContext,
    target: &SourceEndpoint,
) -> Result<Vec<String>, FillError> {
    let purpose = Purpose::MemoryTables {
        node: dial_context.node.clone(),
    };
    let mut session = connector.connect(QUERY_TIMEOUT).await?;
    prepare_fill_session(&mut session, QUERY_TIMEOUT).await?;
    let mut from = dial(dial_context, target, purpose).await?;
    let mut missing = Vec::new();
    loop {
        match receive(&mut from).await? {
            PrimaryMessage::Locked { position, left_out } => {
                // Apply the relay log up to the position at which the tables were locked.
                drain(&mut session, &position, QUERY_TIMEOUT).await?;
                missing = left_out;
            }
            PrimaryMessage::Statement { sql } => fill(&mut session, &sql, QUERY_TIMEOUT).await?,
            PrimaryMessage::AllSent => send(&mut from, &Filled {}).await?,
            PrimaryMessage::LockHeldThroughout => return Ok(missing),
            PrimaryMessage::Failed { why } => return Err(FillError::Refused(why)),
        }
    }
}
