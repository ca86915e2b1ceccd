//! The actions that change a server's replication role, one per file.
//!
//! Each action sets an absolute state, is idempotent and has a timeout (I16 in docs/protocol.md). The supervisors
//! decide *whether* to attach a server to a replication source, arm it or open it for writes. An action only checks
//! that it neither deletes received but unapplied transactions (I12) nor lets a commit succeed without the required
//! acknowledgement (I6).

mod arm;
mod attach;
mod domain;
mod drain;
mod epoch_row;
mod forget;
mod freeze;
mod open;
mod position;
mod relay;
mod resume;
mod salvage;
mod stop;
mod strict;

pub use arm::{arm_semi_sync, set_semi_sync};
pub use attach::{Backlog, Source, attach, repoint};
pub use drain::drain;
pub use epoch_row::{EpochRow, write_epoch_row};
pub use forget::reset_replication;
pub use freeze::{CommitFreeze, freeze};
pub use open::{EventScheduler, open_writes};
pub use position::repair_slave_position;
pub use resume::resume;
pub use salvage::{Salvage, apply_delayed, salvage};
pub use stop::{StoppedPositions, stop_receiving};
pub use strict::set_innodb_strict_mode;

use std::time::Duration;

use quorate_model::mariadb::GtidSet;

use crate::error::SqlError;
use crate::parse::LogError;

/// An action failed. The server is left in a state in which the same action can be retried.
#[derive(Debug, thiserror::Error)]
pub enum ActError {
    /// A statement failed.
    #[error("the server did not carry out the order")]
    Sql(#[from] SqlError),
    /// A log file could not be read.
    #[error("the relay logs cannot be read")]
    Log(#[from] LogError),
    /// The replication IO thread did not stop.
    #[error("the receiving thread did not stop within {after:?}; fence the server by SIGKILL and read its relay logs")]
    StillReceiving {
        /// The caller's timeout.
        after: Duration,
    },
    /// Continuing would delete transactions that are received, and possibly acknowledged, but not applied.
    #[error("received up to {received} but applied only up to {applied}; drain or salvage first")]
    Unapplied {
        /// The position of the relay logs.
        received: GtidSet,
        /// The applied position.
        applied: GtidSet,
    },
    /// The applier cannot reach the position because it does not run.
    #[error("the applier is stopped before {until}: {why}")]
    ApplierStopped {
        /// The position to reach.
        until: GtidSet,
        /// The server's error message, or a note that the applier was stopped manually.
        why: String,
    },
    /// The applier runs but has not reached the position.
    #[error("applied only up to {applied} within {after:?}, wanted {until}")]
    NotDrained {
        /// The position to reach.
        until: GtidSet,
        /// The position reached.
        applied: GtidSet,
        /// The caller's timeout.
        after: Duration,
    },
    /// Sessions that log in the local GTID domain did not end.
    #[error(
        "sessions {ids:?} began before the promotion and do not end; writes stay closed. See them with SHOW PROCESSLIST"
    )]
    OldSessions {
        /// Their connection IDs.
        ids: Vec<u32>,
    },
    /// Semi-sync is not on, so a commit would succeed although no other node has it.
    #[error("semi-sync is not armed ({detail}); writes stay closed")]
    NotArmed {
        /// The variable that has the wrong value.
        detail: &'static str,
    },
    /// Commits could not be frozen, and continue as before.
    #[error("commits could not be frozen within {after:?}: one of them waits or a lock is held; nothing was changed")]
    NotFrozen {
        /// The caller's timeout.
        after: Duration,
    },
    /// A salvage was requested while replication is running.
    #[error("replication runs on this server, so nothing needs to be salvaged; stop both of its threads first")]
    StillReplicating,
}

impl ActError {
    /// Whether a binlog or relay log is corrupt, so that retrying cannot help.
    #[must_use]
    pub const fn is_log_damaged(&self) -> bool {
        matches!(
            self,
            Self::Log(LogError::Damaged { .. }) | Self::Sql(SqlError::LocalLog(LogError::Damaged { .. }))
        )
    }
}
