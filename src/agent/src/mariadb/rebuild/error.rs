//! Why a copy was not made.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use quorate_mariadb::backup::BackupError;
use quorate_model::NodeId;
use thiserror::Error;

use crate::mariadb::feed::DialError;

/// Why an attempt ended. The present data directory is as it was.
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
    Lost {
        source_node: NodeId,
        #[source]
        source: io::Error,
    },
    /// Nothing came for too long.
    #[error("{source_node} has sent nothing for {after:?}")]
    Silent { source_node: NodeId, after: Duration },
    /// The donor could not go on.
    #[error("{source_node} could not copy its data: {why}")]
    Donor { source_node: NodeId, why: String },
    /// The old and the new directory do not fit together.
    #[error(
        "no room for a second copy: {needed_mib} MiB are needed in {}, {free_mib} MiB are free; free some, or enlarge the volume",
        home.display()
    )]
    NoRoom {
        home: PathBuf,
        needed_mib: u64,
        free_mib: u64,
    },
    /// A program or the server failed on the copy.
    #[error("the copied data cannot be used")]
    Backup(#[from] BackupError),
    /// The file system refused.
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
