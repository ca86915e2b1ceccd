//! Why an agent cannot start.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_api::tls::TlsError;
use quorate_mariadb::binaries::BinaryError;
use quorate_mariadb::install::InstallError;
use quorate_mariadb::secrets::SecretError;
use thiserror::Error;

/// Why an agent cannot start.
#[derive(Debug, Error)]
pub enum Error {
    /// The configuration contradicts itself.
    #[error("the agent's configuration cannot be used: {}", .0.join("; "))]
    Config(Vec<String>),
    /// The certificates cannot be used.
    #[error("the agent's certificates cannot be used")]
    Tls(#[source] TlsError),
    /// The certificate was issued for another identity.
    #[error("the certificate names `{found}`, but this agent is `{wanted}`; issue one with `quorate pki`")]
    WrongCertificate {
        /// The identity in the certificate.
        found: String,
        /// This agent's identity.
        wanted: String,
    },
    /// A password file is missing.
    #[error("the database passwords cannot be used; each node needs the same files in `secrets_dir`")]
    Secrets(#[source] SecretError),
    /// The server program is missing or too old.
    #[error("the database server cannot be used")]
    Binaries(#[source] BinaryError),
    /// The socket's path is too long.
    #[error("the socket path `{}` is longer than the 107 bytes that Linux allows; set `server.socket` to a shorter one", .0.display())]
    SocketPath(PathBuf),
    /// The data directory cannot be used.
    #[error("the node's server cannot be prepared")]
    Install(#[source] InstallError),
    /// An address is taken.
    #[error("cannot listen on {address} (`{field}`); stop what uses it, or configure another one")]
    Listen {
        /// The name of the setting.
        field: &'static str,
        /// The address.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The agent's state file cannot be used.
    #[error("cannot use the agent's state file")]
    StateFile(#[source] DurableStoreError),
    /// The disk probe thread cannot be started.
    #[error("cannot start the disk probe thread")]
    DiskProbe(#[source] io::Error),
    /// The threads that relay clients cannot be started.
    #[error("cannot start the worker threads")]
    Threads(#[source] io::Error),
    /// The agent was killed while it replaced the data directory, and cannot finish that.
    #[error("cannot finish or undo an interrupted rebuild in `{}`; check its folders `data`, `rebuild` and `quarantine`", path.display())]
    Rebuild {
        /// The node's home.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Signals cannot be received.
    #[error("cannot receive signals")]
    Signals(#[source] io::Error),
    /// The home folder cannot be made or written.
    #[error("cannot use `{}`; `server.home` must be a folder that the agent may write", path.display())]
    Home {
        /// The directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

/// Why the agent's state file cannot be read or written.
#[derive(Debug, Error)]
pub enum DurableStoreError {
    /// An I/O operation failed.
    #[error("cannot access `{}`", path.display())]
    Access {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The content is not what was written.
    #[error(
        "`{}` is damaged ({why}): this node's promised epoch is unknown. Move its whole folder away and let the node be \
         rebuilt", path.display()
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        why: String,
    },
    /// It belongs to another node or cluster.
    #[error("`{}` belongs to node `{found}`, not to `{wanted}`; point this agent at its own folder", path.display())]
    WrongOwner {
        /// The file.
        path: PathBuf,
        /// The cluster and node in the file.
        found: String,
        /// This agent's cluster and node.
        wanted: String,
    },
    /// A data directory exists but its state file does not.
    #[error(
        "`{}` is missing although there is a data directory: this node's promised epoch is unknown. Restore the file, \
         or move the data directory away and let the node be rebuilt", path.display()
    )]
    Missing {
        /// The file.
        path: PathBuf,
    },
}
