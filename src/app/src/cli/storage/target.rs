//! Which SeaweedFS a command is about.

use std::path::PathBuf;

use clap::Args;
use quorate_model::seaweedfs::Topology;
use quorate_seaweedfs::{Client, Tls};

use crate::cli::global::Global;
use crate::lab::seaweedfs_access;
use crate::output::Problem;

/// Which cluster.
#[derive(Debug, Args)]
pub(super) struct Target {
    /// `host:port` of a master; give several, any that answers will do (`host:port.grpcport` if that is not ten thousand above).
    /// With --lab the lab's own are the default
    #[arg(
        long = "master",
        env = "QUORATE_SEAWEEDFS_MASTER",
        value_name = "ADDRESS",
        value_delimiter = ','
    )]
    masters: Vec<String>,
    /// Mutual TLS: file with the certificate of who signs the servers'
    #[arg(long, env = "QUORATE_SEAWEEDFS_CACERT", value_name = "FILE", requires_all = ["cert", "key"])]
    cacert: Option<PathBuf>,
    /// File with the certificate to show them: a supervisor's will do
    #[arg(long, env = "QUORATE_SEAWEEDFS_CERT", value_name = "FILE", requires = "cacert")]
    cert: Option<PathBuf>,
    /// File with its key
    #[arg(long, env = "QUORATE_SEAWEEDFS_KEY", value_name = "FILE", requires = "cacert")]
    key: Option<PathBuf>,
    /// Name that the certificate of every server has, such as seaweedfs.quorate [default: its host]
    #[arg(long, env = "QUORATE_SEAWEEDFS_TLS_NAME", value_name = "NAME", requires = "cacert")]
    tls_name: Option<String>,
}

impl Target {
    /// Without a master it is the lab's.
    pub(super) fn complete(&mut self, global: &Global) -> anyhow::Result<()> {
        if self.masters.is_empty()
            && let Some(config) = seaweedfs_access(global.lab.as_deref())?
        {
            self.masters = config.masters;
            if let Some(tls) = config.tls {
                (self.cacert, self.cert, self.key, self.tls_name) =
                    (Some(tls.ca), Some(tls.cert), Some(tls.key), tls.name);
            }
        }
        if self.masters.is_empty() {
            return Err(Problem::usage("no master was given", "name one: --master host:9333").into());
        }
        Ok(())
    }

    /// Without a master it is these.
    pub(super) fn default_to(&mut self, masters: Vec<String>) {
        if self.masters.is_empty() {
            self.masters = masters;
        }
    }

    /// Speaks to it.
    pub(super) fn client(&self) -> Client {
        let files = self.cacert.clone().zip(self.cert.clone()).zip(self.key.clone());
        let tls = files.map(|((ca, cert), key)| Tls {
            ca,
            cert,
            key,
            name: self.tls_name.clone(),
        });
        Client::new(self.masters.clone(), tls)
    }
}

/// Which volume is where.
pub(super) async fn topology(client: &Client) -> anyhow::Result<Topology> {
    let topology = client.look().await.map_err(|error| {
        Problem::new(
            "the masters do not tell which volumes there are",
            "two of three masters must run, and an election takes some seconds; `--master host:port` names them if they are elsewhere, and servers with a security.toml want --cacert, --cert and --key, of a name in their `allowed_commonNames`",
        )
        .because(error)
    })?;
    Ok(topology)
}
