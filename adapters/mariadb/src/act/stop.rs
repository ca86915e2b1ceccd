//! Stops the replication IO thread. This is one half of revoking a replica; the agent performs the other by closing the
//! relay.

use std::time::Duration;

use quorate_model::mariadb::{GtidSet, IoThread};

use super::ActError;
use crate::observe::{Observation, observe};
use crate::session::{Deadline, Session};

/// How often the thread's state is read until it is `No`.
const POLL: Duration = Duration::from_millis(5);

/// The positions of a node whose IO thread is stopped. It receives nothing more until it is attached again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoppedPositions {
    /// The position received since the server started, applied or not.
    pub received: GtidSet,
    /// The applied position.
    pub applied: GtidSet,
    /// Whether the applier is running. It is not stopped, so that it keeps draining the relay logs.
    pub applier: bool,
    /// Whether the server has read from a source since it started. If not, relay logs from before the restart may hold
    /// more than it reports.
    pub has_streamed: bool,
    /// The complete observation.
    pub observation: Observation,
}

/// Stops the IO thread and waits until its state is `No`. In state `Connecting` it could still connect.
///
/// Close the relay's port first. A stopping replica connects to its source to kill the dump thread, which takes a
/// second (`rpl_semi_sync_slave_kill_conn_timeout`) if the source hangs behind an open relay, but only milliseconds if
/// the connection is refused.
///
/// # Errors
/// [`ActError::StillReceiving`] if `limit` expires, for example because the relay log's disk hangs.
pub async fn stop_receiving(session: &mut Session, limit: Duration) -> Result<StoppedPositions, ActError> {
    let deadline = Deadline::after(limit);
    session
        .execute("stop receiving", "STOP ALL SLAVES IO_THREAD", deadline.left())
        .await
        .or_else(ignore_not_a_replica)?;
    loop {
        let observation = observe(session, deadline.left()).await?;
        if observation
            .replication
            .as_ref()
            .is_none_or(|replication| replication.io == IoThread::No)
        {
            return Ok(positions(observation));
        }
        if deadline.has_expired() {
            return Err(ActError::StillReceiving { after: limit });
        }
        tokio::time::sleep(POLL).await;
    }
}

fn positions(observation: Observation) -> StoppedPositions {
    let replication = observation.replication.as_ref();
    StoppedPositions {
        received: observation.received(),
        applied: observation.applied(),
        applier: replication.is_some_and(|replication| replication.applier),
        has_streamed: replication.is_none_or(|replication| !replication.io_pos.is_empty()),
        observation,
    }
}

/// Treats "the server is not configured as a replica" as success.
fn ignore_not_a_replica(error: crate::error::SqlError) -> Result<(), crate::error::SqlError> {
    const ER_BAD_SLAVE: u16 = 1200;
    if error.server_code() == Some(ER_BAD_SLAVE) {
        Ok(())
    } else {
        Err(error)
    }
}
