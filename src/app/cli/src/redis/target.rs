//! The options that select a Redis Cluster and authenticate to it.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use quorate_lab::{redis_servers, redis_tls};
use quorate_output::Problem;
use quorate_redis::{Account, Client, Tls};

use crate::global::Global;

/// The cluster's addresses and credentials.
#[derive(Debug, Args)]
pub(super) struct Target {
    /// `host:port` of any node; give several if all may have new addresses. Optional with --lab, and for jobs of the supervisors
    #[arg(value_name = "ADDRESS")]
    pub(super) nodes: Vec<String>,
    #[command(flatten)]
    pub(super) login: Login,
}

/// Credentials and TLS settings for the Redis nodes.
#[derive(Debug, Args)]
pub(super) struct Login {
    /// User to log in as
    #[arg(long, value_name = "NAME", requires = "password_file")]
    user: Option<String>,
    /// File with the password
    #[arg(
        long,
        value_name = "FILE",
        env = "QUORATE_REDIS_PASSWORD_FILE",
        hide_env_values = true
    )]
    password_file: Option<PathBuf>,
    /// Use TLS: the CA certificate of the nodes
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// The client certificate; required unless the nodes' `tls-auth-clients` is off
    #[arg(long, value_name = "FILE", requires_all = ["cacert", "key"])]
    cert: Option<PathBuf>,
    /// The key of --cert
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
    /// Name that the certificate of every node has [default: its address]
    #[arg(long, value_name = "NAME", requires = "cacert")]
    tls_name: Option<String>,
}

impl Target {
    /// Uses the lab's addresses and TLS settings if no address was given.
    pub(super) fn complete(&mut self, global: &Global, cluster: Option<&str>) -> anyhow::Result<()> {
        if self.nodes.is_empty() {
            self.nodes = redis_servers(global.lab.as_deref(), cluster)?;
            if let Some(tls) = redis_tls(global.lab.as_deref())? {
                let login = &mut self.login;
                (login.cacert, login.cert, login.key, login.tls_name) = (Some(tls.ca), tls.cert, tls.key, tls.name);
            }
        }
        if self.nodes.is_empty() {
            return Err(Problem::usage("no address was given", "name any node: host:port").into());
        }
        Ok(())
    }

    pub(super) fn validate(&self) -> anyhow::Result<()> {
        for node in &self.nodes {
            if node
                .rsplit_once(':')
                .is_none_or(|(host, port)| host.is_empty() || port.parse::<u16>().is_err())
            {
                let what = format!("`{node}` is not a valid address");
                return Err(Problem::usage(what, "write host:port, for example 10.0.0.1:6379").into());
            }
        }
        Ok(())
    }

    pub(super) fn client(&self) -> anyhow::Result<Client> {
        self.validate()?;
        self.login.client()
    }
}

impl Login {
    pub(super) fn client(&self) -> anyhow::Result<Client> {
        let read = |path: &PathBuf| {
            std::fs::read_to_string(path).with_context(|| format!("reading the password from `{}`", path.display()))
        };
        let password = self.password_file.as_ref().map(read).transpose()?;
        Ok(Client::new(Account {
            user: self.user.clone(),
            password: password.map(|text| text.trim_end().to_owned()),
        })
        .encrypted(self.tls()?))
    }

    fn tls(&self) -> anyhow::Result<Option<Tls>> {
        let Some(ca) = &self.cacert else { return Ok(None) };
        let own = self.cert.as_deref().zip(self.key.as_deref());
        let tls = Tls::load(ca, own, self.tls_name.as_deref());
        Ok(Some(tls.map_err(|error| {
            Problem::usage("cannot set up TLS for the Redis nodes", "check the files").because(error)
        })?))
    }
}
