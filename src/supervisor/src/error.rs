//! Fatal errors of a supervisor.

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

/// An error that prevents a supervisor from starting or continuing.
#[derive(Debug, Error)]
pub enum Error {
    /// The configuration is invalid.
    #[error("the configuration is wrong")]
    Config(#[from] ConfigError),
    /// The certificates are unusable.
    #[error("the certificates are unusable")]
    Tls(#[from] TlsError),
    /// The certificate was issued to another identity.
    #[error("the certificate in `tls.cert` is for {found}, but this is {wanted}; issue one with `quorate pki`")]
    Certificate {
        /// The identity in the certificate.
        found: String,
        /// The required identity.
        wanted: String,
    },
    /// The tokens are unusable.
    #[error("the REST API's tokens are unusable")]
    Tokens(#[from] TokenError),
    /// A listen address cannot be bound.
    #[error("cannot listen on {addr} (listen.{what}); stop what uses it or choose another address")]
    Listen {
        /// The listener's key under `listen`.
        what: &'static str,
        /// Its address.
        addr: SocketAddr,
        /// The cause.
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
    /// The data directory cannot be used.
    #[error("cannot use the data directory `{}`; check its owner, mode and free space", data_dir.display())]
    DataDir {
        /// The directory.
        data_dir: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The data directory belongs to another supervisor.
    #[error(
        "`{}` belongs to supervisor {found}, but this is {wanted}; correct data_dir or the ids",
        data_dir.display()
    )]
    ForeignData {
        /// The directory.
        data_dir: PathBuf,
        /// The id of its owner.
        found: String,
        /// This supervisor's id.
        wanted: String,
    },
    /// Another process has locked the data directory.
    #[error("another process uses `{}`; stop it first", data_dir.display())]
    DataInUse {
        /// The directory.
        data_dir: PathBuf,
    },
    /// The file that records the data directory's owner is damaged.
    #[error("`{}` is damaged; if the directory is this supervisor's, remove that file and start again", path.display())]
    Owner {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: serde_json::Error,
    },
    /// The data directory belongs to another tier.
    #[error(
        "`{}` holds the state of cluster `{found}`, but `clusters` has {wanted:?} only; correct their ids, or use another data_dir",
        data_dir.display()
    )]
    ForeignState {
        /// The directory.
        data_dir: PathBuf,
        /// The cluster whose state it holds.
        found: ClusterId,
        /// The configured cluster ids.
        wanted: Vec<String>,
    },
    /// The REST API's listener failed.
    #[error("the REST API cannot be served")]
    Serve(#[source] io::Error),
}
