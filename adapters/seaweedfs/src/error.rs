//! The errors of the SeaweedFS client.

use std::path::PathBuf;
use std::time::Duration;

/// A failed query or operation.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An address is not `host:port`.
    #[error("`{0}` is not a host:port address")]
    Address(String),
    /// A connection could not be established.
    #[error("{address} cannot be reached")]
    Unreachable {
        /// The server's address.
        address: String,
        /// The cause.
        #[source]
        source: tonic::transport::Error,
    },
    /// A TLS file cannot be read.
    #[error("cannot read `{}`", path.display())]
    Certificate {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The leading master does not answer over HTTP.
    #[error("the leading master did not report its highest volume id")]
    Status(#[source] reqwest::Error),
    /// The highest volume id is too close to 2³².
    #[error("no volume id is left")]
    NoVolumeId,
    /// An established connection ended, or could not be re-established.
    #[error("the connection to {address} broke during {call}: {reason}")]
    Broken {
        /// The server's address.
        address: String,
        /// The gRPC method.
        call: &'static str,
        /// The transport's error message.
        reason: String,
    },
    /// The server returned an error.
    #[error("{address} refused {call}: {reason}")]
    Refused {
        /// The server's address.
        address: String,
        /// The gRPC method.
        call: &'static str,
        /// The server's error message.
        reason: String,
    },
    /// Another client holds a lock. The master's message names it.
    #[error("{}", .0.trim_end_matches([':', ' ']))]
    Locked(String),
    /// A replication policy in `storage-policy.json` has impossible numbers.
    #[error("the policy of `{0}` in storage-policy.json has an invalid number of copies")]
    InvalidPolicy(String),
    /// A call timed out.
    #[error("{address} has not answered {call} within {after:?}")]
    Timeout {
        /// The server's address.
        address: String,
        /// The gRPC method, or the connection attempt.
        call: &'static str,
        /// The timeout.
        after: Duration,
    },
    /// A call was aborted, because [`crate::Client::set_hung_servers`] names a server that it needs.
    #[error("given up: {0} hangs")]
    Hangs(String),
    /// No master leads, or none of the configured ones answers.
    #[error("no master answers as their leader: {0}")]
    NoLeader(String),
    /// The masters know no filer that answers.
    #[error("no filer answers: {0}")]
    NoFiler(String),
    /// A settings file whose content is stored in a volume, where it cannot be changed.
    #[error("`{path}` was uploaded as a file; write it with `fs.configure -apply` in `weed shell` once")]
    Uploaded {
        /// The file's path.
        path: String,
    },
    /// A settings file cannot be parsed.
    #[error("`{path}` at the filers cannot be read")]
    Unreadable {
        /// The file's path.
        path: String,
        /// The cause.
        #[source]
        source: serde_json::Error,
    },
    /// A copy received writes while it was being quarantined.
    #[error("the copy of volume {volume} at {at} stays in use: it got {objects} objects while others were completed")]
    WrittenTo {
        /// The volume.
        volume: u32,
        /// The copy's server.
        at: String,
        /// The number of objects that the other copies lack.
        objects: usize,
    },
    /// A copy lacks objects, and is not writable.
    #[error(
        "the copy of volume {volume} at {at} lacks objects and is read-only: free space there, or `volume.mark -writable` in `weed shell`"
    )]
    ReadOnly {
        /// The volume.
        volume: u32,
        /// The copy's server.
        at: String,
    },
    /// A copy whose files are deleted serves objects that no other copy has. They cannot be transferred, and unmounting
    /// it would lose them.
    #[error(
        "the files of volume {volume} at {at} are deleted, and only that server still serves {objects} of its objects: do not restart it \
         before these were read and uploaded again"
    )]
    Unlinked {
        /// The volume.
        volume: u32,
        /// The copy's server.
        at: String,
        /// The number of such objects.
        objects: usize,
    },
    /// A new copy would overwrite an existing one.
    #[error("{at} has a copy of volume {volume} already, or is getting one")]
    Present {
        /// The volume.
        volume: u32,
        /// The target server.
        at: String,
    },
    /// Objects are unreadable in every copy.
    #[error("{objects} objects of volume {volume} are corrupt in every copy that can be read now")]
    Corrupt {
        /// The volume.
        volume: u32,
        /// The number of such objects.
        objects: usize,
    },
    /// A volume's index is invalid.
    #[error("the index of volume {volume} at {at} cannot be read")]
    Index {
        /// The volume.
        volume: u32,
        /// The copy's server.
        at: String,
    },
}

impl Error {
    /// The message with its root cause, which distinguishes a closed port from a rejected certificate.
    pub(crate) fn with_cause(&self) -> String {
        let causes = std::iter::successors(std::error::Error::source(self), |cause| cause.source());
        causes
            .last()
            .map_or_else(|| self.to_string(), |cause| format!("{self} ({cause})"))
    }

    /// Whether the cause is a settings file rather than a server.
    #[must_use]
    pub const fn is_settings_error(&self) -> bool {
        matches!(
            self,
            Self::Uploaded { .. } | Self::Unreadable { .. } | Self::InvalidPolicy(_)
        )
    }
}
