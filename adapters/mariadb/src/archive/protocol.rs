//! The frames between the backup worker and an agent.

use quorate_model::UnixMillis;
use quorate_model::mariadb::{GtidSet, ServerVersion};
use serde::{Deserialize, Serialize};

use super::{EpochGap, GtidPosition};

/// From the worker.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Send the acknowledged transactions after this position. Only the open primary serves this.
    Binlog(GtidPosition),
    /// Like `Binlog`, but reply `Current` instead of sending transactions.
    Confirm(GtidPosition),
    /// Keep the binlogs after this position, which is the end of the archive.
    Retain(GtidPosition),
    /// Stream a base backup: `Started`, any number of `Data`, then `Finished` or `Failed`.
    Base,
}

/// From the agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// A binlog file follows.
    Binlog {
        /// Its length.
        bytes: u64,
        /// It has everything that was acknowledged at this time. `None` if the size limit ended it earlier, after one
        /// of the agent's periodic writes to `quorate.heartbeat`.
        complete_at: Option<UnixMillis>,
    },
    /// The position is part of the acknowledged history.
    Current,
    /// The acknowledged history has not reached the position.
    Behind,
    /// A failover discarded the position: it lies between the last kept GTID of one epoch and the first of the next.
    Discarded(EpochGap),
    /// The binlog after the position is purged or incomplete.
    Missing,
    /// The position to retain is stored.
    Retained,
    /// A base backup starts.
    Started {
        /// Its estimated size.
        bytes: u64,
        /// The server's version.
        version: Option<ServerVersion>,
    },
    /// A piece of the base backup follows.
    Data {
        /// Its length; 0 is a keep-alive.
        bytes: usize,
    },
    /// `mariadb-backup` succeeded.
    Finished {
        /// The binlog state of the backup.
        state: GtidSet,
        /// When it ended.
        time: UnixMillis,
    },
    /// The request failed.
    Failed {
        /// The error message.
        why: String,
    },
}
