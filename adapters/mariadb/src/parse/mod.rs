//! Parsers for the server's version line, its binlog and relay log files, and their index files.

pub mod event;
pub mod groups;
pub mod index;
pub mod since;
pub mod transactions;
pub mod version;

use std::io;
use std::path::PathBuf;

/// A log file could not be read.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// Reading the file failed.
    #[error("cannot read {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// Truncating the file failed.
    #[error("cannot write {}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        source: io::Error,
    },
    /// The file does not start like a binlog.
    #[error("{} is no binlog or relay log; if it is encrypted, this node cannot be salvaged and must be rebuilt", path.display())]
    NotALog {
        /// The file.
        path: PathBuf,
    },
    /// A complete event is invalid.
    #[error("{} is damaged at offset {offset}: {detail}; rebuild this node", path.display())]
    Damaged {
        /// The file.
        path: PathBuf,
        /// The event's offset.
        offset: u64,
        /// A description of the damage.
        detail: &'static str,
    },
}
