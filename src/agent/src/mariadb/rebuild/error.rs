//! The errors of a rebuild attempt.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use quorate_mariadb::backup::BackupError;
use quorate_model::NodeId;
use thiserror::Error;

use crate::mariadb::feed::DialError;

/// Why a rebuild attempt failed. The current data directory is unchanged.
#[derive(Debug, Error)]
pub(crate) enum RebuildError {
    /// No connection to the donor.
    #[error("cannot start a copy from {source_node}")]
    Dial {
        source_node: NodeId,
        #[source]
        source: DialError,
    },
    /// The connection ended in the middle.
    #[error("the copy from {source_node} was interrupted")]
    ConnectionLost {
        source_node: NodeId,
        #[source]
        source: io::Error,
    },
    /// The donor timed out.
    #[error("{source_node} has sent nothing for {after:?}")]
    Timeout { source_node: NodeId, after: Duration },
    /// The donor reported a failure.
    #[error("{source_node} could not copy its data: {why}")]
    Donor { source_node: NodeId, why: String },
    /// The disk has no space for the copy beside the current directory.
    #[error(
        "no room for a second copy: {needed_mib} MiB are needed in {}, {free_mib} MiB are free; free some, or enlarge the volume",
        home.display()
    )]
    NoSpace {
        home: PathBuf,
        needed_mib: u64,
        free_mib: u64,
    },
    /// A program or the server failed on the copy.
    #[error("the copied data cannot be used")]
    Backup(#[from] BackupError),
    /// A file operation failed.
    #[error("cannot work in {}", path.display())]
    Files {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

impl RebuildError {
    pub(super) fn files(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Files { path, source }
    }
}
