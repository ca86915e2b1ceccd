//! Errors of the log file, with the position of the damage and the remedy.

use std::io;
use std::path::PathBuf;

use super::record::{Position, RecordError};
use crate::types::RaftId;

/// The log could not be opened or written.
///
/// A damaged log is never repaired, because the votes and entries that this node acknowledged would be unknown. The
/// remedy is to move the data directory away and rejoin with an empty one, under a new id.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The file cannot be opened.
    #[error("cannot open the Raft log {}; stop the process that holds it, or check its owner and mode", path.display())]
    Open {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: Box<redb::Error>,
    },
    /// A redb page failed its integrity check.
    #[error(
        "the Raft log {} is damaged at {place}; move the data folder aside and start with an empty one: this \
         supervisor rejoins under a new id",
        path.display()
    )]
    Pages {
        /// The file.
        path: PathBuf,
        /// A description of the first damaged record, or a note that no record is affected.
        place: String,
        /// The cause.
        source: Box<redb::Error>,
    },
    /// A record failed verification.
    #[error(
        "the Raft log {} is damaged at {position}; move the data folder aside and start with an empty one: this \
         supervisor rejoins under a new id",
        path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The damaged record.
        position: Position,
        /// The cause.
        source: RecordError,
    },
    /// Entries are missing in the middle, or in front of the first.
    #[error(
        "the Raft log {} has entry {found} where entry {expected} belongs; move the data folder aside and start with \
         an empty one: this supervisor rejoins under a new id",
        path.display()
    )]
    Hole {
        /// The file.
        path: PathBuf,
        /// The index that is missing.
        expected: u64,
        /// The index found instead.
        found: u64,
    },
    /// The log belongs to another id.
    #[error(
        "the Raft log {} belongs to id {found}, the identity file says {expected}; put the right disk back, or move \
         the data folder aside and start with an empty one",
        path.display()
    )]
    Owner {
        /// The file.
        path: PathBuf,
        /// The id in the identity file.
        expected: RaftId,
        /// The id in the log.
        found: RaftId,
    },
    /// The identity file exists but the log file does not.
    #[error(
        "{} is missing although this disk has an identity; put the file back, or move the data folder aside and \
         start with an empty one: this supervisor rejoins under a new id",
        path.display()
    )]
    Missing {
        /// The file.
        path: PathBuf,
    },
    /// A write failed; nothing later was written either.
    #[error("cannot write the Raft log {}; check the disk and its free space, then restart", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: Box<redb::Error>,
    },
    /// The writer thread could not be started.
    #[error("cannot start the log's writer thread")]
    Thread(#[source] io::Error),
}

impl From<LogError> for io::Error {
    fn from(error: LogError) -> Self {
        Self::other(error)
    }
}
