//! Write probes, which detect a server that still answers `SELECT 1` but cannot commit.
//!
//! A hanging write is kept and polled again, so a probe never has more than one statement on a stuck server.

use std::time::Duration;

use tokio::time::timeout;

use crate::connect::Connector;
use crate::error::SqlError;
use crate::own_tables::WITHOUT_STRICT_MODE;
use crate::session::{Deadline, Pending, Session, cell};

/// The row that a probe writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The heartbeat, which tests the whole commit path: it is logged, acknowledged and replicated. Only for a primary
    /// with semi-sync enabled.
    CommitPath {
        /// The primary's epoch.
        epoch: u64,
    },
    /// An extra transaction on a separate row, to release waiting commits. A replica that reconnects does not
    /// acknowledge what it had already received, but the acknowledgement of a later transaction covers the earlier
    /// ones.
    ReleaseWaitingCommits {
        /// The primary's epoch.
        epoch: u64,
        /// The row's ID. Not 1, which is the heartbeat's.
        row: u8,
    },
}

/// A probe's outcome.
#[derive(Debug)]
pub enum ProbeResult {
    /// The write is durable (and acknowledged, on the commit path).
    Written,
    /// The write is still in progress.
    Hanging,
    /// The write failed. The next probe opens a new session.
    Failed(SqlError),
}

type Outcome = Result<Session, SqlError>;

/// Writes one probe row at a time on a dedicated session.
pub struct WriteProbe {
    connector: Connector,
    target: Target,
    session: Option<Session>,
    pending: Option<Pending<Outcome>>,
}

impl WriteProbe {
    /// A probe that has not written yet.
    #[must_use]
    pub const fn new(connector: Connector, target: Target) -> Self {
        Self {
            connector,
            target,
            session: None,
            pending: None,
        }
    }

    /// Writes `beat` (the caller's clock, in any unit), or keeps waiting for the previous write.
    pub async fn beat(&mut self, beat: u64, limit: Duration) -> ProbeResult {
        let mut pending = match self.pending.take() {
            Some(pending) => pending,
            None => Box::pin(write(self.connector.clone(), self.session.take(), self.target, beat)),
        };
        match timeout(limit, &mut pending).await {
            Ok(Ok(session)) => {
                self.session = Some(session);
                ProbeResult::Written
            }
            Ok(Err(error)) => ProbeResult::Failed(error),
            Err(_) => {
                self.pending = Some(pending);
                ProbeResult::Hanging
            }
        }
    }
}

impl std::fmt::Debug for WriteProbe {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WriteProbe")
            .field("target", &self.target)
            .field("hanging", &self.pending.is_some())
            .finish_non_exhaustive()
    }
}

/// Effectively no timeout: the caller polls the write with its own timeout, and the statement is never abandoned.
const STATEMENT_MAX: Duration = Duration::from_secs(365 * 24 * 3600);
/// Connecting has its own timeout, so that a failed connection does not count as a hanging write.
const CONNECT_MAX: Duration = Duration::from_secs(5);

async fn write(connector: Connector, session: Option<Session>, target: Target, beat: u64) -> Outcome {
    let mut session = match session {
        Some(session) => session,
        None => open(&connector).await?,
    };
    let sql = match target {
        Target::CommitPath { epoch } => {
            format!(
                "{WITHOUT_STRICT_MODE} REPLACE INTO quorate.heartbeat (id, epoch, beat) VALUES (1, {epoch}, {beat})"
            )
        }
        Target::ReleaseWaitingCommits { epoch, row } => {
            format!(
                "{WITHOUT_STRICT_MODE} REPLACE INTO quorate.heartbeat (id, epoch, beat) VALUES ({row}, {epoch}, {beat})"
            )
        }
    };
    session.execute("write a probe row", &sql, STATEMENT_MAX).await?;
    Ok(session)
}

async fn open(connector: &Connector) -> Outcome {
    let deadline = Deadline::after(CONNECT_MAX);
    let mut session = connector.connect(deadline.left()).await?;
    session
        .enable_binlog("log the probe for the replicas", deadline.left())
        .await?;
    Ok(session)
}

/// The newest heartbeat that this node has applied: `(epoch, beat)`. The lag is the reader's clock minus `beat`.
///
/// # Errors
/// No answer within the limit.
pub async fn newest_heartbeat(session: &mut Session, limit: Duration) -> Result<Option<(u64, u64)>, SqlError> {
    let sql = "SELECT epoch, beat FROM quorate.heartbeat WHERE id = 1";
    let rows = session.rows("read the heartbeat", sql, limit).await?;
    Ok(rows.first().and_then(|row| Some((cell(row, 0)?, cell(row, 1)?))))
}
