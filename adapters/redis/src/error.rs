//! The errors of this crate.

use std::path::{Path, PathBuf};

use redis::RedisError;
use thiserror::Error;

/// A reply that cannot be parsed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("cannot read `{what}` of {of}")]
pub struct ParseError {
    /// The part that was not understood.
    pub what: String,
    /// The command whose reply contained it.
    pub of: &'static str,
}

/// A failed query to a node.
#[derive(Debug, Error)]
pub enum NodeQueryError {
    /// The node returned an error or is unreachable.
    #[error("it does not answer")]
    Server(#[from] RedisError),
    /// The reply cannot be parsed.
    #[error(transparent)]
    Parse(#[from] ParseError),
}

impl NodeQueryError {
    /// The code of the server's error reply, such as `NOPERM`.
    #[must_use]
    pub fn code(&self) -> Option<&str> {
        match self {
            Self::Server(error) => error.code(),
            Self::Parse(_) => None,
        }
    }

    /// Whether the query timed out.
    #[must_use]
    pub fn is_timeout(&self) -> bool {
        matches!(self, Self::Server(error) if error.is_timeout())
    }
}

/// A failed step.
#[derive(Debug, Error)]
pub enum StepError {
    /// A node that the step names is no longer reachable.
    #[error("{node} is no longer reachable; check the cluster again")]
    Gone {
        /// The node ID.
        node: String,
    },
    /// The command or the connection failed.
    #[error("{address} refused `{command}`")]
    Refused {
        /// The server's address.
        address: String,
        /// The command, without keys and passwords.
        command: String,
        /// The cause.
        #[source]
        source: RedisError,
    },
    /// A precondition of the step no longer holds.
    #[error("{0}; look again")]
    Changed(String),
    /// Another migration or promotion is in progress.
    #[error("{0}")]
    Busy(&'static str),
    /// The target of a slot migration has reached `maxmemory`.
    #[error("{address} has reached `maxmemory`; the open slots {} rolled back", if rollback.is_some() { "could not be" } else { "were" })]
    TargetFull {
        /// The target.
        address: String,
        /// Why the rollback failed, if it did.
        #[source]
        rollback: Option<Box<Self>>,
    },
    /// The source of a slot migration cannot take its keys back.
    #[error(
        "{address} has no room for {needed} more bytes ({used} used, maxmemory {limit}); raise `maxmemory` on either master"
    )]
    SourceFull {
        /// The source.
        address: String,
        /// The size of the migrated keys, in bytes.
        needed: u64,
        /// The source's used memory.
        used: u64,
        /// Its `maxmemory`.
        limit: u64,
    },
    /// A slot migration cannot be rolled back while clients use the slots.
    #[error("{0}; stop the slots' clients and run `quorate redis rollback --offline`")]
    Irreversible(&'static str),
    /// A host name does not resolve. Redis accepts only IP addresses.
    #[error("`{host}` has no address")]
    Host {
        /// The name.
        host: String,
    },
}

/// A certificate or a key that cannot be used.
#[derive(Debug, Error)]
#[error("`{}` cannot be used for TLS: {why}", path.display())]
pub struct TlsError {
    path: PathBuf,
    why: String,
}

impl TlsError {
    pub(crate) fn new(path: &Path, why: impl std::fmt::Display) -> Self {
        Self {
            path: path.to_owned(),
            why: why.to_string(),
        }
    }
}
