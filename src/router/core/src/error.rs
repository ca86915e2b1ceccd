//! Fatal errors of the router.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_api::tls::TlsError;
use quorate_model::ClusterId;
use thiserror::Error;

/// Why a router cannot start or continue.
#[derive(Debug, Error)]
pub enum Error {
    /// The configuration is invalid.
    #[error("configuration: `{field}` {problem}")]
    Config {
        /// Which field.
        field: String,
        /// The problem and its remedy.
        problem: String,
    },
    /// An address cannot be bound.
    #[error("cannot listen on {address} (`{field}`); {remedy}")]
    Listen {
        /// The setting: `listen.rw`, for example.
        field: &'static str,
        /// Which address.
        address: SocketAddr,
        /// The advice for the operator.
        remedy: &'static str,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The worker threads cannot be started.
    #[error("cannot start the worker threads (`threads`); raise the process or memory limit")]
    Threads(#[source] io::Error),
    /// The running router did not hand over.
    #[error("cannot take over from the router that runs with `{}` (`state_file`); stop that one and start this one without `--take-over`", path.display())]
    TakeOver {
        /// Which state file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The certificates are unusable.
    #[error("cannot use the certificates under `tls`")]
    Tls(#[source] TlsError),
    /// The certificate was issued to another identity.
    #[error("`{}` is the certificate of `{found}`, but this is router `{expected}`; issue one with `quorate pki` or correct `router`", path.display())]
    WrongCertificate {
        /// Which file.
        path: PathBuf,
        /// The identity in the certificate.
        found: String,
        /// The configured identity.
        expected: String,
    },
    /// The route table on disk cannot be read or replaced.
    #[error("cannot access `{}` (`state_file`); it must be a file in a folder that this process may write", path.display())]
    StateFile {
        /// Which file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The route table on disk belongs to another deployment.
    #[error("`{}` belongs to cluster `{found}`, but `cluster` is `{expected}`; correct `cluster` or `state_file`, or delete the file if the router moved for good", path.display())]
    ForeignStateFile {
        /// Which file.
        path: PathBuf,
        /// The cluster named in the file.
        found: ClusterId,
        /// The configured cluster.
        expected: ClusterId,
    },
}

impl Error {
    /// The listener that `field` configures could not be opened.
    pub fn listen(field: &'static str, address: SocketAddr, source: io::Error) -> Self {
        let remedy = match source.kind() {
            io::ErrorKind::AddrInUse => "another process has it: stop that one, or choose another port",
            io::ErrorKind::PermissionDenied => "ports below 1024 need a privilege: choose a higher one",
            io::ErrorKind::AddrNotAvailable => "this machine has no such address: choose one that it has",
            _ => "choose another address",
        };
        Self::Listen {
            field,
            address,
            remedy,
            source,
        }
    }
}
