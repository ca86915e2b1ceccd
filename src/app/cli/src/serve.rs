//! The options and the exit code that `redis serve` and `storage serve` share.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitStatus;

use clap::Args;
use quorate_agent::{LinkOptions, NodeOptions, ServeError};
use quorate_api::tls::TlsFiles;
use quorate_api::{BuildInfo, ProcessInfo};
use quorate_output::{Exit, Problem};

use crate::host::{self, HostArgument};
use crate::telemetry::{self, LogOptions};

/// The longest DNS name.
const NAME_MAX: usize = 253;

#[derive(Debug, Args)]
#[command(next_help_heading = "Supervision and monitoring")]
pub(super) struct AgentOptions {
    /// Link addresses of the supervisors. The agent then reports to them and obeys their last order, such as a pause
    #[arg(
        long,
        env = "QUORATE_AGENT_SUPERVISORS",
        value_name = "HOST:PORT",
        value_delimiter = ',',
        value_parser = host_and_port,
        requires_all = ["tier", "cluster", "link_cacert", "link_cert", "link_key"]
    )]
    supervisors: Vec<String>,
    /// The supervisors' `tier`, or the id of one of their MariaDB clusters
    #[arg(long, env = "QUORATE_AGENT_TIER", value_name = "ID", requires = "supervisors")]
    tier: Option<String>,
    /// This cluster's name in the supervisors' configuration
    #[arg(long, env = "QUORATE_AGENT_CLUSTER", value_name = "NAME", requires = "supervisors")]
    cluster: Option<String>,
    /// CA certificate of the supervisors
    #[arg(long, env = "QUORATE_AGENT_CACERT", value_name = "FILE")]
    link_cacert: Option<PathBuf>,
    /// This node's certificate, from `quorate pki issue --redis` or `--seaweedfs`
    #[arg(long, env = "QUORATE_AGENT_CERT", value_name = "FILE")]
    link_cert: Option<PathBuf>,
    /// The key of --link-cert
    #[arg(long, env = "QUORATE_AGENT_KEY", value_name = "FILE")]
    link_key: Option<PathBuf>,
    /// This node's name, unique in its cluster [default: the name in --link-cert]
    #[arg(long, env = "QUORATE_AGENT_NODE", value_name = "NAME", value_parser = name)]
    node: Option<String>,
    /// The machine that this node runs on [default: QUORATE_HOST, or else the host name]
    #[arg(long, env = "QUORATE_AGENT_HOST", value_name = "NAME", value_parser = host::parse)]
    host: Option<HostArgument>,
    /// Where the last order is stored [default: the server's data directory, or else the working directory]
    #[arg(long, env = "QUORATE_AGENT_STATE_DIR", value_name = "DIR")]
    state_dir: Option<PathBuf>,
    /// Serve /healthz, /readyz and /metrics at this address
    #[arg(long, env = "QUORATE_AGENT_METRICS_LISTEN", value_name = "IP:PORT")]
    metrics_listen: Option<SocketAddr>,
    #[command(flatten)]
    log: LogOptions,
}

impl AgentOptions {
    /// Starts logging, and returns the remaining settings. `files` are those that the server reads when it starts.
    pub(super) fn init(mut self, build: BuildInfo, files: Vec<PathBuf>) -> anyhow::Result<NodeOptions> {
        let host = host::or_from_environment(self.host.take())?;
        telemetry::start(&self.log)?;
        Ok(NodeOptions {
            metrics_listen: self.metrics_listen,
            link: self.link(host::process(build, host, files)),
        })
    }

    fn link(self, process: ProcessInfo) -> Option<LinkOptions> {
        Some(LinkOptions {
            supervisors: self.supervisors,
            tier: self.tier?,
            cluster: self.cluster?,
            tls: TlsFiles::new(self.link_cacert?, self.link_cert?, self.link_key?),
            node: self.node,
            state_dir: self.state_dir,
            process,
        })
    }
}

pub(super) fn host_and_port(text: &str) -> Result<String, &'static str> {
    match text.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok() => {
            Ok(text.to_owned())
        }
        _ => Err("expected HOST:PORT, for example 10.0.0.1:7002"),
    }
}

fn name(text: &str) -> Result<String, String> {
    let is_plain = text.chars().all(|it| it.is_ascii_alphanumeric() || "-_.:".contains(it));
    if is_plain && (1..=NAME_MAX).contains(&text.len()) {
        return Ok(text.to_owned());
    }
    Err(format!(
        "expected 1 to {NAME_MAX} letters, digits or characters of `-_.:`"
    ))
}

/// The agent fails if its server did.
pub(super) fn exit(engine: &str, outcome: Result<ExitStatus, ServeError>) -> anyhow::Result<Exit> {
    let problem = match outcome {
        Ok(status) if status.success() => return Ok(Exit::Ok),
        Ok(status) => Problem::new(format!("the {engine} server exited ({status})"), "see the server's log"),
        Err(error @ (ServeError::Tls(_) | ServeError::WrongCertificate { .. })) => {
            Problem::usage(format!("the {engine} agent cannot start"), "").because(error)
        }
        Err(error) => Problem::new(format!("the {engine} agent stopped"), "").because(error),
    };
    Err(problem.into())
}
