//! What can go wrong.

use std::path::PathBuf;
use std::time::Duration;

/// Why something was not found out or not done.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Not `host:port`.
    #[error("`{0}` is not a host:port address")]
    Address(String),
    /// Nobody is there.
    #[error("{address} cannot be reached")]
    Unreachable {
        /// Who was called.
        address: String,
        /// Why.
        #[source]
        source: tonic::transport::Error,
    },
    /// A file for TLS is missing.
    #[error("cannot read `{}`", path.display())]
    Certificate {
        /// Which.
        path: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// The leading master does not answer over HTTP.
    #[error("the leading master did not report its highest volume id")]
    Status(#[source] reqwest::Error),
    /// The highest volume id is too close to 2³².
    #[error("no volume id is left")]
    NoVolumeId,
    /// A connection that stood has ended, or could not be made again.
    #[error("the connection to {address} broke during {call}: {reason}")]
    Broken {
        /// Who was called.
        address: String,
        /// What it was asked.
        call: &'static str,
        /// What the transport says.
        reason: String,
    },
    /// It answered with an error.
    #[error("{address} refused {call}: {reason}")]
    Refused {
        /// Who was called.
        address: String,
        /// What it was asked.
        call: &'static str,
        /// In its own words.
        reason: String,
    },
    /// Another client holds a lock. The master's message names it.
    #[error("{}", .0.trim_end_matches([':', ' ']))]
    Locked(String),
    /// A policy in the file has impossible numbers.
    #[error("the policy of `{0}` in storage-policy.json has an invalid number of copies")]
    InvalidPolicy(String),
    /// No answer.
    #[error("{address} has not answered {call} within {after:?}")]
    Silent {
        /// Who was called.
        address: String,
        /// What it was asked.
        call: &'static str,
        /// How long it had.
        after: Duration,
    },
    /// A call was broken off, since [`crate::Client::give_up_on`] names a server that it needs.
    #[error("given up: {0} hangs")]
    Hangs(String),
    /// No master leads, or none of those that were named answers.
    #[error("no master answers as their leader: {0}")]
    NoLeader(String),
    /// The masters know no filer that answers.
    #[error("no filer answers: {0}")]
    NoFiler(String),
    /// A file with settings whose text is in a volume, where it cannot be changed.
    #[error("`{path}` was uploaded as a file; write it with `fs.configure -apply` in `weed shell` once")]
    Uploaded {
        /// Which.
        path: String,
    },
    /// A file with settings that makes no sense.
    #[error("`{path}` at the filers cannot be read")]
    Unreadable {
        /// Where.
        path: String,
        /// Why.
        #[source]
        source: serde_json::Error,
    },
    /// A copy got something when it was to be put aside.
    #[error("the copy of volume {volume} at {at} stays in use: it got {objects} objects while others were completed")]
    WrittenTo {
        /// Which volume.
        volume: u32,
        /// One of the copies.
        at: String,
        /// How many.
        objects: usize,
    },
    /// A copy lacks objects, and cannot be given them.
    #[error(
        "the copy of volume {volume} at {at} lacks objects and is read-only: free space there, or `volume.mark -writable` in `weed shell`"
    )]
    ReadOnly {
        /// Which volume.
        volume: u32,
        /// Where.
        at: String,
    },
    /// A copy without files cannot give objects to others, and they would end with it.
    #[error(
        "the files of volume {volume} at {at} are deleted, and only that server still serves {objects} of its objects: do not restart it \
         before these were read and uploaded again"
    )]
    Unlinked {
        /// Which volume.
        volume: u32,
        /// Where.
        at: String,
        /// How many.
        objects: usize,
    },
    /// A copy would overwrite another one.
    #[error("{at} has a copy of volume {volume} already, or is getting one")]
    Present {
        /// Which volume.
        volume: u32,
        /// Where.
        at: String,
    },
    /// Objects of which no copy can be read.
    #[error("{objects} objects of volume {volume} are corrupt in every copy that can be read now")]
    Corrupt {
        /// Which volume.
        volume: u32,
        /// How many.
        objects: usize,
    },
    /// A volume index that makes no sense.
    #[error("the index of volume {volume} at {at} cannot be read")]
    Index {
        /// Which volume.
        volume: u32,
        /// Where.
        at: String,
    },
}

impl Error {
    /// With the last of its causes, which tells a closed port from a refused certificate.
    pub(crate) fn with_cause(&self) -> String {
        let causes = std::iter::successors(std::error::Error::source(self), |cause| cause.source());
        causes
            .last()
            .map_or_else(|| self.to_string(), |cause| format!("{self} ({cause})"))
    }

    /// Whether a file with settings is to blame, and no server.
    #[must_use]
    pub const fn is_about_a_file(&self) -> bool {
        matches!(
            self,
            Self::Uploaded { .. } | Self::Unreadable { .. } | Self::InvalidPolicy(_)
        )
    }
}
