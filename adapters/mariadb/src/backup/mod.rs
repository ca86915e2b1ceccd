//! A copy of a running server's data, from `mariabackup` on one host to a data directory on another.
//!
//! ```text
//!  donor:      Backup::start ──► stdout: the stream ──► Backup::finish ──► binlog state at the end of the copy
//!  recipient:  Unpack::start ──► stdin: the stream ──► prepare ──► adopt ──► seal: identity written, all on disk
//!  replaced:   lost ──► what the old directory alone had, as SQL
//! ```
//!
//! Nothing here decides, and nothing touches the recipient's present data directory.

mod adopt;
mod lost;
mod mask;
mod receive;
mod size;
mod take;
mod tools;

pub use adopt::{Adoption, adopt, seal};
pub use lost::{Lost, find_lost, write_lost};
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

/// A copy could not be made, prepared or taken into use. The directory it was made in is worth nothing then.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// A program is missing.
    #[error("a backup program is missing")]
    Missing(#[from] BinaryError),
    /// The file system refused.
    #[error("cannot work on {}", path.display())]
    Files {
        /// What we were working on.
        path: PathBuf,
        /// What the system said.
        #[source]
        source: io::Error,
    },
    /// A program could not be run.
    #[error("cannot run {program}")]
    Run {
        /// The program.
        program: &'static str,
        /// What the system said.
        #[source]
        source: io::Error,
    },
    /// A program failed.
    #[error("{program} failed ({status}); last output: {tail}")]
    Failed {
        /// The program.
        program: &'static str,
        /// How it ended.
        status: String,
        /// The end of its messages, without passwords.
        tail: String,
    },
    /// Commits waited for the backup.
    #[error("the backup held up commits for {after:?} and was ended; is there a long transaction, or no replica?")]
    HeldUp {
        /// The limit given by the caller.
        after: Duration,
    },
    /// Something more important needs the lock that a backup takes.
    #[error("the backup was ended for a handover; try again")]
    GaveWay,
    /// The backup did not say where it ends.
    #[error("the backup names no binlog position; is the binlog of its server on?")]
    NoPosition,
    /// A binlog could not be read.
    #[error("the binlog cannot be read")]
    Log(#[from] LogError),
    /// The copied data does not make a server.
    #[error("the server does not start on the copied data")]
    Process(#[from] ProcessError),
    /// The copied server answers wrongly.
    #[error("a statement failed on the copied data")]
    Sql(#[from] SqlError),
    /// The position that was set is not the one that holds.
    #[error("the copy is at position {found}, expected {wanted}")]
    Position {
        /// The binlog state at the end of the copy.
        wanted: String,
        /// What the server answers.
        found: String,
    },
    /// The server on the copied data did not stop in order.
    #[error("the server on the copied data did not shut down cleanly within {after:?}")]
    NoStop {
        /// The limit given by the caller.
        after: Duration,
    },
    /// The marker could not be written.
    #[error("the copied data cannot be marked as complete")]
    Identity(#[from] IdentityError),
}
