//! Why a supervisor cannot start or go on.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_api::pki::PkiError;
use quorate_api::rest::TokenError;
use quorate_api::tls::TlsError;
use quorate_kubernetes::KubernetesError;
use quorate_model::ClusterId;
use quorate_raft::StartError;
use thiserror::Error;

use crate::config::ConfigError;

/// Why a supervisor cannot start or go on. Each says what to do.
#[derive(Debug, Error)]
pub enum Error {
    /// The settings contradict each other.
    #[error("the configuration is wrong")]
    Config(#[from] ConfigError),
    /// The certificates are unusable.
    #[error("the certificates are unusable")]
    Tls(#[from] TlsError),
    /// The certificate is somebody else's.
    #[error("the certificate in `tls.cert` is for {found}, but this is {wanted}; issue one with `quorate pki`")]
    Certificate {
        /// Whose it is.
        found: String,
        /// Whose it must be.
        wanted: String,
    },
    /// The tokens are unusable.
    #[error("the REST API's tokens are unusable")]
    Tokens(#[from] TokenError),
    /// An address is taken.
    #[error("cannot listen on {addr} (listen.{what}); stop what uses it or choose another address")]
    Listen {
        /// Which listener.
        what: &'static str,
        /// Its address.
        addr: SocketAddr,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The Kubernetes API cannot be used, though the configuration has a section for it.
    #[error("cannot use the Kubernetes API, which the section `kubernetes` requires")]
    Kubernetes(#[from] KubernetesError),
    /// The authority that signs routers' certificates is unusable.
    #[error("cannot sign routers' certificates (`kubernetes.routers`)")]
    RouterAuthority(#[from] PkiError),
    /// The key for renewals is unusable.
    #[error("cannot renew certificates (`renewal.ca_key`)")]
    Renewal(#[source] PkiError),
    /// Raft does not start.
    #[error("Raft does not start")]
    Raft(#[from] StartError),
    /// A thread does not start.
    #[error("cannot start a thread; check the limits on processes and open files")]
    Thread(#[source] io::Error),
    /// Raft has stopped.
    #[error(
        "Raft has stopped, usually because of a full or failing disk; fix the cause shown in the log, then restart"
    )]
    RaftStopped,
    /// The data folder cannot be used.
    #[error("cannot use the data directory `{}`; check its owner, mode and free space", data_dir.display())]
    DataFolder {
        /// The folder.
        data_dir: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The data folder is another supervisor's.
    #[error(
        "`{}` belongs to supervisor {found}, but this is {wanted}; correct data_dir or the ids",
        data_dir.display()
    )]
    ForeignData {
        /// The folder.
        data_dir: PathBuf,
        /// Whose it is.
        found: String,
        /// Who wanted it.
        wanted: String,
    },
    /// Another process uses the data folder.
    #[error("another process uses `{}`; stop it first", data_dir.display())]
    DataInUse {
        /// The folder.
        data_dir: PathBuf,
    },
    /// The note whose folder it is cannot be read.
    #[error("`{}` is damaged; if the directory is this supervisor's, remove that file and start again", path.display())]
    Owner {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: serde_json::Error,
    },
    /// The data folder belongs to another deployment.
    #[error(
        "`{}` holds the state of cluster `{found}`, but `clusters` has {wanted:?} only; correct their ids, or use another data_dir",
        data_dir.display()
    )]
    ForeignState {
        /// The folder.
        data_dir: PathBuf,
        /// Whose state it holds.
        found: ClusterId,
        /// Whose it should be.
        wanted: Vec<String>,
    },
    /// The REST API's listener failed.
    #[error("the REST API cannot be served")]
    Serve(#[source] io::Error),
}
