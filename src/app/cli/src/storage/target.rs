//! The options that select a SeaweedFS cluster and authenticate to it.

use std::path::PathBuf;

use clap::Args;
use quorate_api::rest::{EngineView, SeaweedfsStatus};
use quorate_lab::seaweedfs_access;
use quorate_output::api::problem;
use quorate_output::{Console, Problem};
use quorate_seaweedfs::{Client, Tls};
use quorate_supervisor::seaweedfs::{DirectClient, DirectError, DirectOptions};

use crate::global::Global;
use crate::operation::{ApiOptions, Supervised};

/// The cluster's masters and TLS settings.
#[derive(Debug, Clone, Args)]
pub(super) struct Target {
    /// `host:port` of a master, or `host:port.grpcport` if its gRPC port is not 10000 higher; with several, any that
    /// responds is used. With --lab, the default is the lab's masters
    #[arg(
        long = "master",
        env = "QUORATE_SEAWEEDFS_MASTER",
        value_name = "ADDRESS",
        value_delimiter = ','
    )]
    masters: Vec<String>,
    /// Mutual TLS: the CA certificate of the servers
    #[arg(long, env = "QUORATE_SEAWEEDFS_CACERT", value_name = "FILE", requires_all = ["cert", "key"])]
    cacert: Option<PathBuf>,
    /// The client certificate, such as a supervisor's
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
    /// Uses the lab's masters and TLS settings if no master was given.
    pub(super) fn complete(&mut self, global: &Global, cluster: Option<&str>) -> anyhow::Result<()> {
        if self.masters.is_empty()
            && let Some(config) = seaweedfs_access(global.lab.as_deref(), cluster)?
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

    /// Uses `masters` if no master was given.
    pub(super) fn default_to(&mut self, masters: Vec<String>) {
        if self.masters.is_empty() {
            self.masters = masters;
        }
    }

    /// Connects to this cluster's supervisors. `None` means that the command acts directly.
    pub(super) async fn connect(
        &self,
        console: Console,
        global: &Global,
        api: &ApiOptions,
    ) -> anyhow::Result<Option<Supervised>> {
        api.connect(console, global, EngineView::Seaweedfs, &self.masters).await
    }

    pub(super) fn direct(&self, console: Console, options: DirectOptions) -> DirectClient<impl Fn(String) + use<>> {
        DirectClient::new(self.client(), options, move |message: String| console.remark(message))
    }

    /// A client for the cluster.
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

pub(super) async fn status(supervised: &Supervised) -> anyhow::Result<SeaweedfsStatus> {
    let status = supervised.client.status().await.map_err(problem)?.seaweedfs.pop();
    status.ok_or_else(|| {
        Problem::new(
            "the supervisors have not observed the cluster yet",
            "repeat the command",
        )
        .into()
    })
}

/// Adds the next step to an error.
pub(super) fn failure(error: DirectError) -> anyhow::Error {
    let what = error.to_string();
    let (cause, remedy) = match error {
        DirectError::Rejected(rejection) => return Problem::usage(what, rejection.hint).into(),
        DirectError::PolicyFile(_) => {
            return Problem::new(
                what,
                "check /etc/quorate/storage-policy.json in the filers, and repeat the command",
            )
            .into();
        }
        DirectError::Masters(cause) => (
            cause,
            "two of three masters must run. Check --master, and with a security.toml also --cacert, --cert and --key",
        ),
        DirectError::Filers(cause) => (cause, "start a filer, and repeat the command"),
        DirectError::Lock(cause) => (
            cause,
            "wait for the holder or the masters' election, or run `unlock` in the `weed shell` that holds it",
        ),
    };
    Problem::new(what, remedy).because(cause).into()
}
