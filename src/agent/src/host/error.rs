//! Why a Redis or SeaweedFS agent cannot run its server.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_api::tls::TlsError;
use thiserror::Error;

/// Why a Redis or SeaweedFS agent stopped.
#[derive(Debug, Error)]
pub enum ServeError {
    /// The server's process could not be started.
    #[error("cannot start `{program}`; check that it and `setpriv` are in PATH")]
    Start {
        /// The program, without its arguments, which may hold a password.
        program: String,
        /// The cause.
        source: io::Error,
    },
    /// The server's process could not be waited for or killed.
    #[error("cannot wait for the server's process")]
    Process(#[source] io::Error),
    /// The signal handlers could not be installed.
    #[error("cannot listen for SIGTERM and SIGINT")]
    Signals(#[source] io::Error),
    /// The thread of the disk probe could not be started.
    #[error("cannot start the disk probe")]
    DiskProbe(#[source] io::Error),
    /// The health endpoint could not be opened.
    #[error("cannot listen at {address}; choose a free address for --metrics-listen")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The cause.
        source: io::Error,
    },
    /// The files of the link's certificate are unusable.
    #[error("cannot use --link-cacert, --link-cert and --link-key")]
    Tls(#[source] TlsError),
    /// The link's certificate is for another role, node or tier.
    #[error("--link-cert is for {found}, but must be for {wanted}; issue one with `quorate pki issue`")]
    WrongCertificate {
        /// What it is for.
        found: String,
        /// What it must be for.
        wanted: String,
    },
    /// The file that stores the ACL users is unreadable.
    #[error("cannot read the ACL users in `{}`; restore the file, or delete it to copy the users from the other nodes", path.display())]
    AclFile {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// Data that a start would delete could not be moved away.
    #[error(
        "cannot quarantine the server's data, which a start would delete because {why}; check the data directory's permissions"
    )]
    Quarantine {
        /// Why a start would delete it.
        why: &'static str,
        /// The cause.
        source: io::Error,
    },
    /// The directory with a volume server's files could not be determined.
    #[error("cannot find or create the volumes' directory; check the permissions of -dir")]
    DataDirectory(#[source] io::Error),
    /// A watched file is unreadable.
    #[error("cannot read `{}` of --restart-for", path.display())]
    WatchedFile {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The proxy in front of a master could not be opened.
    #[error("cannot listen at --front; the server needs `-ip.bind=localhost`")]
    MasterProxy(#[source] io::Error),
    /// A proxy on loopback could not be opened.
    #[error("cannot open a proxy port on loopback")]
    Proxy(#[source] io::Error),
    /// The HTTP client for the masters could not be created.
    #[error("cannot monitor the masters")]
    Masters(#[source] Box<quorate_seaweedfs::Error>),
}
