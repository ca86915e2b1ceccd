//! The lab's Redis Cluster: Redis's or Valkey's own servers, formed once.

use std::env;
use std::fs;
use std::path::PathBuf;

use anyhow::Context as _;
use quorate_api::redis::RedisTls;
use quorate_deploy::credentials::replace_private;
use quorate_deploy::redis_conf::{CACHE_AGENT_FLAGS, Environment, RedisConf, Tls};
use quorate_deploy::site::roles;
use quorate_output::Problem;
use quorate_supervisor::config::RedisPolicy;
use tokio::process::Command;

use super::agents;
use super::dir::LabDir;
use super::spec::{LabSpec, REDIS_SHARDS};

/// The memory for keys in a cluster with the policy `cache`.
const CACHE_MIB: u32 = 64;
/// Most servers in one cluster.
pub(super) const REDIS_MAX: u16 = 12;
/// The first of these that is found in PATH is used.
const PROGRAMS: [&str; 2] = ["redis-server", "valkey-server"];

/// Checks that there are enough servers for a cluster, and that Redis or Valkey is installed.
pub(super) fn check(servers: u16, shards: Option<u16>) -> Result<(), Problem> {
    let masters = shards.unwrap_or(REDIS_SHARDS);
    if servers == 0 {
        return Ok(());
    }
    if servers < 2 * masters {
        return Err(Problem::usage(
            format!("--redis is {servers}, too few servers for a failover"),
            format!(
                "{masters} masters with a replica each are {}: --redis {}",
                2 * masters,
                2 * masters
            ),
        ));
    }
    program().map(drop)
}

fn program() -> Result<PathBuf, Problem> {
    let path = env::var_os("PATH").unwrap_or_default();
    let mut files = env::split_paths(&path).flat_map(|folder| PROGRAMS.map(|name| folder.join(name)));
    files.find(|file| file.is_file()).ok_or_else(|| {
        Problem::new(
            "there is no redis-server in PATH",
            "on Debian: apt-get install redis-server (or `make setup`, which does it)",
        )
    })
}

/// Writes the servers' configurations, beside their data.
pub(super) fn configure(dir: &LabDir, spec: &LabSpec) -> anyhow::Result<()> {
    for server in spec.redis_ports() {
        let data = dir.data(&server.id);
        fs::create_dir_all(&data).with_context(|| format!("creating `{}`", data.display()))?;
        let (files, is_cache) = (tls(dir, &server.id), is_cache(spec, &server.cluster));
        let identity = files.cert.as_deref().zip(files.key.as_deref());
        let fsync = spec.engines.redis_fsync.as_deref().unwrap_or("everysec");
        let conf = RedisConf {
            port: server.port,
            tls: spec.redis_tls.then_some(Tls {
                ca: &files.ca,
                identity,
            }),
            dir: &data,
            environment: Environment::Lab {
                bus: server.bus,
                maxmemory_mib: is_cache.then_some(CACHE_MIB),
            },
            eviction: if is_cache { "allkeys-lru" } else { "noeviction" },
            settings: &[("appendfsync".to_owned(), fsync.to_owned())].into(),
        };
        replace_private(&file(dir, &server.id), conf.to_string().as_bytes())?;
    }
    Ok(())
}

/// The certificate of a process of the lab, for encrypted connections to the Redis servers.
pub(super) fn tls(dir: &LabDir, id: &str) -> RedisTls {
    roles::redis_tls(&dir.tls(id))
}

fn is_cache(spec: &LabSpec, cluster: &str) -> bool {
    spec.redis_clusters()
        .iter()
        .any(|it| it.name == cluster && it.policy == RedisPolicy::Cache)
}

fn file(dir: &LabDir, id: &str) -> PathBuf {
    dir.data(id).join("redis.conf")
}

/// Starts a server under its agent.
pub(super) fn command(dir: &LabDir, id: &str) -> anyhow::Result<Command> {
    let spec = LabSpec::load(dir)?.context("the lab has no layout")?;
    let own = spec
        .redis_ports()
        .into_iter()
        .find(|it| it.id == id)
        .context("an unknown server")?;
    let mut command = agents::command(dir, &spec, id, &own.cluster, &own.metrics)?;
    command.args(["redis", "serve", "--fence-writes"]);
    if is_cache(&spec, &own.cluster) {
        command.args(CACHE_AGENT_FLAGS);
    }
    if spec.redis_tls {
        let RedisTls { ca, cert, key, name } = tls(dir, id);
        command
            .arg("--cacert")
            .arg(ca)
            .arg("--cert")
            .args(cert)
            .arg("--key")
            .args(key);
        command.arg("--tls-name").args(name);
    }
    command.arg("--").arg(program()?).arg(file(dir, id));
    Ok(command)
}
