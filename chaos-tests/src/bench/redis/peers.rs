//! The other proxies, set up for least cost: one thread, nothing logged.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, Result};
use tempfile::TempDir;

use crate::bench::beside::{Running, find, start};
use crate::free_port;
use crate::lab::Lab;
use crate::redis::call;
use crate::wait::until;

/// A way to Redis.
#[derive(Debug, Clone)]
pub struct Path {
    /// `router`, for example.
    pub name: &'static str,
    /// `host:port`
    pub address: String,
    /// The process in the middle; none on the direct way.
    pub pid: Option<i32>,
}

/// Everything that runs beside the lab. Killed on drop.
#[derive(Debug)]
pub struct Stage {
    /// The ways that there are on this machine.
    pub paths: Vec<Path>,
    _running: Vec<Running>,
    _folder: TempDir,
}

impl Stage {
    /// Starts the installed proxies, and reports the missing ones through `progress`.
    ///
    /// # Errors
    /// If an installed one does not start.
    pub fn set(lab: &Lab, progress: impl Fn(&str)) -> Result<Self> {
        let folder = tempfile::Builder::new().prefix("quorate-bench-").tempdir()?;
        let mut running = Vec::new();
        let mut servers = Vec::new();
        for _ in 0..3 {
            let port = free_port()?;
            let mut command = Command::new("redis-server");
            command.args(["--save", "", "--port", &port.to_string()]);
            running.push(start(command, folder.path(), port)?);
            servers.push(port);
        }
        let info = lab.info()?;
        let router = info.routers.first().context("no router")?;
        let mut paths = vec![
            Path {
                name: "direct",
                address: address(like_a_shard(&folder, &mut running)?),
                pid: None,
            },
            Path {
                name: "router",
                address: router.redis.clone().context("the lab has no Redis")?,
                pid: router.pid,
            },
        ];
        let mut other = |name, program: Option<PathBuf>, configure: &dyn Fn(u16) -> String, arguments: &[&str]| {
            let Some(program) = program else {
                progress(&format!(
                    "  {name} is not installed and left out; `scripts/setup.sh --bench` installs it"
                ));
                return Ok(());
            };
            let port = free_port()?;
            let file = folder.path().join(format!("{name}.yaml"));
            fs::write(&file, configure(port))?;
            let mut command = Command::new(program);
            command.args(arguments).arg("-c").arg(&file);
            let process = start(command, folder.path(), port).with_context(|| format!("starting {name}"))?;
            paths.push(Path {
                name,
                address: address(port),
                pid: Some(i32::try_from(process.0.id())?),
            });
            running.push(process);
            anyhow::Ok(())
        };
        other(
            "nutcracker",
            find("nutcracker"),
            &|port| nutcracker(port, &servers),
            &[],
        )?;
        let nodes: Vec<String> = info.redis.iter().map(|server| server.address.clone()).collect();
        let quiet = ["--concurrency", "1", "--log-level", "off", "--use-dynamic-base-id"];
        other("envoy", find("envoy"), &|port| envoy(port, &nodes), &quiet)?;
        Ok(Self {
            paths,
            _running: running,
            _folder: folder,
        })
    }
}

/// A server with an AOF and a replica, as the masters behind the router have. Returns its port.
fn like_a_shard(folder: &TempDir, running: &mut Vec<Running>) -> Result<u16> {
    let mut serve = || {
        let port = free_port()?;
        let mut command = Command::new("redis-server");
        let settings = format!("--port {port} --appendonly yes --appenddirname {port} --repl-diskless-sync-delay 0");
        command
            .args(settings.split(' '))
            .args(["--save", "", "--dir"])
            .arg(folder.path());
        running.push(start(command, folder.path(), port)?);
        anyhow::Ok(port)
    };
    let (master, replica) = (serve()?, address(serve()?));
    call(&replica, &format!("REPLICAOF 127.0.0.1 {master}"))?;
    until("a replica", || Ok(call(&replica, "ROLE")?.contains("connected")))?;
    Ok(master)
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

fn nutcracker(port: u16, servers: &[u16]) -> String {
    let servers: String = servers
        .iter()
        .map(|server| format!("    - 127.0.0.1:{server}:1\n"))
        .collect();
    format!(
        "bench:\n  listen: 127.0.0.1:{port}\n  redis: true\n  distribution: ketama\n  preconnect: true\n  servers:\n{servers}"
    )
}

fn envoy(port: u16, nodes: &[String]) -> String {
    let endpoints: String = nodes
        .iter()
        .filter_map(|node| node.rsplit_once(':'))
        .map(|(host, port)| {
            format!("        - endpoint: {{address: {{socket_address: {{address: {host}, port_value: {port}}}}}}}\n")
        })
        .collect();
    format!(
        "static_resources:
  listeners:
  - address: {{socket_address: {{address: 127.0.0.1, port_value: {port}}}}}
    filter_chains:
    - filters:
      - name: redis
        typed_config:
          \"@type\": type.googleapis.com/envoy.extensions.filters.network.redis_proxy.v3.RedisProxy
          stat_prefix: redis
          settings: {{op_timeout: 5s, enable_redirection: true}}
          prefix_routes: {{catch_all_route: {{cluster: redis}}}}
  clusters:
  - name: redis
    connect_timeout: 1s
    lb_policy: CLUSTER_PROVIDED
    cluster_type:
      name: envoy.clusters.redis
      typed_config:
        \"@type\": type.googleapis.com/google.protobuf.Struct
        value: {{cluster_refresh_rate: 1s, cluster_refresh_timeout: 1s}}
    load_assignment:
      cluster_name: redis
      endpoints:
      - lb_endpoints:
{endpoints}"
    )
}
