//! Copies the rows of `ENGINE=MEMORY` tables from the primary's agent to a replica that has restarted.
//!
//! The primary's agent sends `Held`, one `Run` per statement, and `All`. The replica's agent replies with `Filled`. The
//! primary's agent then releases its locks and sends `StillHeld`.

use std::time::Duration;

use quorate_api::link::{LinkError, Purpose, receive, send};
use quorate_mariadb::act::{ActError, drain};
use quorate_mariadb::memory_tables::{LockedTables, begin_to_fill, fill};
use quorate_mariadb::{Connector, Layout, SqlError};
use quorate_model::mariadb::GtidSet;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use crate::mariadb::feed::{Caller, DialError, dial};
use crate::mariadb::machine::Target;
use quorate_api::chain;

/// Timeout of one statement.
const LIMIT: Duration = Duration::from_secs(5);
/// Maximum time for which writes to these tables are blocked.
const HELD_MAX: Duration = Duration::from_secs(10);

/// A message from the primary's agent.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum PrimaryMessage {
    /// The tables are locked against writes, and all earlier writes are in the binlog up to `position`.
    Held { position: GtidSet, left_out: Vec<String> },
    /// A statement that transfers some of the rows.
    Run { sql: String },
    /// All statements have been sent.
    All,
    /// The lock was held throughout, so the copy is consistent.
    StillHeld,
    /// The transfer failed.
    Failed { why: String },
}

/// The replica's reply to [`PrimaryMessage::All`].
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
        let mut locked = LockedTables::on(connector, layout, LIMIT).await?;
        let held = PrimaryMessage::Held {
            position: locked.position.clone(),
            left_out: std::mem::take(&mut locked.left_out),
        };
        send(&mut to, &held).await?;
        while let Some(statements) = locked.next(LIMIT).await? {
            for sql in statements {
                send(&mut to, &PrimaryMessage::Run { sql }).await?;
            }
        }
        send(&mut to, &PrimaryMessage::All).await?;
        let Filled {} = receive(&mut to).await?;
        locked.release(LIMIT).await?;
        Ok::<(), FillError>(())
    };
    let last = match timeout(HELD_MAX, transfer).await {
        Ok(Ok(())) => PrimaryMessage::StillHeld,
        Ok(Err(FillError::Link(error))) => return Err(error),
        Ok(Err(error)) => PrimaryMessage::Failed { why: chain(&error) },
        Err(_) => PrimaryMessage::Failed {
            why: format!("it took longer than {HELD_MAX:?}"),
        },
    };
    send(&mut to, &last).await
}

/// Fills this replica's MEMORY tables. Returns the tables that were left out, each with the reason.
pub(crate) async fn fetch_rows(
    connector: &Connector,
    caller: &Caller,
    target: &Target,
) -> Result<Vec<String>, FillError> {
    let purpose = Purpose::MemoryTables {
        node: caller.node.clone(),
    };
    let mut session = connector.connect(LIMIT).await?;
    begin_to_fill(&mut session, LIMIT).await?;
    let mut from = dial(caller, target, purpose).await?;
    let mut missing = Vec::new();
    loop {
        match receive(&mut from).await? {
            PrimaryMessage::Held { position, left_out } => {
                drain(&mut session, &position, LIMIT).await?;
                missing = left_out;
            }
            PrimaryMessage::Run { sql } => fill(&mut session, &sql, LIMIT).await?,
            PrimaryMessage::All => send(&mut from, &Filled {}).await?,
            PrimaryMessage::StillHeld => return Ok(missing),
            PrimaryMessage::Failed { why } => return Err(FillError::Refused(why)),
        }
    }
}
