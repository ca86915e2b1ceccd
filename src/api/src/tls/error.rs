//! Errors in loading and reading certificates.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

/// Why TLS could not be set up, or a certificate is unusable.
#[derive(Debug, Error)]
pub enum TlsError {
    /// A file is missing or not PEM.
    #[error("cannot read `{}`: {why}; make certificates with `quorate pki init`", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// Key and certificate do not belong together, or the root is unusable.
    #[error("`{}` is unusable: {why}", path.display())]
    Unusable {
        /// The file.
        path: PathBuf,
        /// The reason.
        why: String,
    },
    /// A peer's certificate has no Quorate name.
    #[error("the peer's certificate names no supervisor, agent or router of Quorate; issue it with `quorate pki`")]
    NamelessPeer,
    /// The operating system provided no random numbers for the session ticket keys.
    #[error("no keys for session tickets could be made: {0}")]
    Tickets(rustls::Error),
    /// A host name is not a DNS name or address.
    #[error("`{0}` is not a DNS name or address")]
    BadName(String),
}

impl From<TlsError> for io::Error {
    fn from(error: TlsError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}
