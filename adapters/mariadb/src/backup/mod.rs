//! Copies a running server's data with `mariabackup` to a data directory on another host.
//!
//! ```text
//!  donor:      Backup::start ──► stdout: the stream ──► Backup::wait ──► binlog state at the end of the copy
//!  recipient:  Unpack::start ──► stdin: the stream ──► prepare ──► adopt ──► mark_complete: identity written, all on disk
//!  replaced:   find_lost, write_lost ──► the transactions that only the old directory had, as SQL
//! ```
//!
//! Here, to *adopt* a copy is to start a server on it once and set its GTID position. This module makes no decisions,
//! and never modifies the recipient's current data directory.

mod adopt;
mod lost;
mod mask;
mod receive;
mod size;
mod take;
mod tools;

pub use adopt::{Adoption, adopt, mark_complete};
pub use lost::{LostTransactions, find_lost, write_lost};
pub use receive::{Unpack, prepare};
pub use size::{data_bytes, tree_bytes};
pub use take::{Backup, Stage};
pub use tools::Tools;

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use crate::binaries::BinaryError;
use crate::error::SqlError;
use crate::identity::IdentityError;
use crate::parse::LogError;
use crate::process::ProcessError;

/// A copy could not be made, prepared or adopted. Its directory is then unusable.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// A program is missing.
    #[error("a backup program is missing")]
    Missing(#[from] BinaryError),
    /// A file operation failed.
    #[error("cannot work on {}", path.display())]
    Files {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// A program could not be run.
    #[error("cannot run {program}")]
    Run {
        /// The program.
        program: &'static str,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// A program failed.
    #[error("{program} failed ({status}); last output: {tail}")]
    Failed {
        /// The program.
        program: &'static str,
        /// Its exit status.
        status: String,
        /// The end of its messages, without passwords.
        tail: String,
    },
    /// The backup blocked commits for too long.
    #[error("the backup held up commits for {after:?} and was ended; is there a long transaction, or no replica?")]
    BlockedCommits {
        /// The caller's timeout.
        after: Duration,
    },
    /// The backup was cancelled because a switchover needs the backup lock.
    #[error("the backup was ended for a handover; try again")]
    Preempted,
    /// The backup reported no binlog position.
    #[error("the backup names no binlog position; is the binlog of its server on?")]
    NoPosition,
    /// A binlog could not be read.
    #[error("the binlog cannot be read")]
    Log(#[from] LogError),
    /// The server does not start on the copied data.
    #[error("the server does not start on the copied data")]
    Process(#[from] ProcessError),
    /// A statement failed on the copied data.
    #[error("a statement failed on the copied data")]
    Sql(#[from] SqlError),
    /// The server reports a position other than the one that was set.
    #[error("the copy is at position {found}, expected {wanted}")]
    Position {
        /// The binlog state at the end of the copy.
        wanted: String,
        /// The position that the server reports.
        found: String,
    },
    /// The server on the copied data did not shut down cleanly.
    #[error("the server on the copied data did not shut down cleanly within {after:?}")]
    ShutdownTimeout {
        /// The shutdown timeout.
        after: Duration,
    },
    /// The identity file could not be written.
    #[error("the copied data cannot be marked as complete")]
    Identity(#[from] IdentityError),
}
