//! Validates each component's `pod` and `settings`.

use quorate_mariadb::config::{Include, ServerConfig, Tuning};
use quorate_mariadb::{Layout, contract};
use quorate_output::Problem;

use super::placement::Placement;
use super::validation::wrong;
use super::{FILE, Values};
use crate::server_settings;
use crate::server_settings::{MANAGED, check_settings};

const FROM_MEMORY: &str = "set `memory_mib` instead";
/// Flags of `weed` that cannot be set.
const SEAWEEDFS_MANAGED: [&str; 20] = [
    "defaultReplication",
    "dir",
    "disableHttp",
    "ip",
    "ip.bind",
    "master",
    "mdir",
    "mserver",
    "peers",
    "port",
    "port.grpc",
    "rack",
    "resumeState",
    "s3",
    "s3.cacert.file",
    "s3.cert.file",
    "s3.config",
    "s3.key.file",
    "s3.port",
    "s3.port.grpc",
];

impl Values {
    pub(super) fn check_tuning(&self) -> Result<(), Problem> {
        check_pod("supervisor_pod", &self.supervisor_pod, 0)?;
        check_pod("router_pod", &self.router_pod, 0)?;
        if self.is_node_local() && self.routers > 0 && !self.router_pod.node_selector.is_empty() {
            return Err(Problem::usage(
                format!(
                    "{FILE}: with node_local, clients on nodes outside router_pod.node_selector would have no router"
                ),
                "remove the selector, or set `node_local: false`",
            ));
        }
        if let Err(problem) = self.sidecar_resources.check() {
            return wrong(format!("sidecar_resources: {problem}"), "");
        }
        if let Some(backup) = &self.backup {
            check_pod("backup.pod", &backup.pod, backup.memory_mib)?;
        }
        for (name, it) in &self.clusters {
            check_pod(&format!("clusters.{name}.pod"), &it.pod, it.memory_mib)?;
            check_settings(FILE, &format!("clusters.{name}.settings"), &it.settings, refuse_mariadb)?;
        }
        for (path, it) in self.redis.with_paths("redis") {
            check_pod(&format!("{path}.pod"), &it.pod, it.memory_mib)?;
            check_settings(FILE, &format!("{path}.settings"), &it.settings, refuse_redis)?;
            server_settings::check_appendfsync(FILE, &format!("{path}.settings"), &it.settings)?;
        }
        for (path, it) in self.seaweedfs.with_paths("seaweedfs") {
            for (key, pod) in [
                ("pod", Some(&it.pod)),
                ("master_pod", it.master_pod.as_ref()),
                ("filer_pod", it.filer_pod.as_ref()),
            ] {
                pod.map_or(Ok(()), |pod| check_pod(&format!("{path}.{key}"), pod, 0))?;
            }
            for (server, flags) in &it.settings {
                if !matches!(server.as_str(), "master" | "volume" | "filer") {
                    return wrong(
                        format!("{path}.settings has {server:?}"),
                        "put flags under master, volume or filer",
                    );
                }
                check_settings(FILE, &format!("{path}.settings.{server}"), flags, refuse_seaweedfs)?;
            }
        }
        Ok(())
    }
}

/// `memory_mib` is the memory for which the server is sized.
fn check_pod(path: &str, pod: &Placement, memory_mib: u32) -> Result<(), Problem> {
    if let Err(error) = pod.check() {
        return wrong(format!("{path}.{error}"), "");
    }
    match pod.resources.limits.get("memory") {
        Some(limit) if limit.amount() < Some(f64::from(memory_mib) * 1024.0 * 1024.0) => wrong(
            format!(
                "{path}.resources.limits.memory is {}, but the server is sized for {memory_mib} MiB",
                limit.0
            ),
            FROM_MEMORY,
        ),
        _ => Ok(()),
    }
}

fn refuse_mariadb(name: &str) -> Option<&'static str> {
    let option = Include::parse(&format!("\n--{name}"));
    if option.get("innodb_buffer_pool_size").is_some() {
        return Some(FROM_MEMORY);
    }
    let server = ServerConfig {
        layout: Layout::below("/"),
        server_id: 0,
        report_host: String::new(),
        tuning: Tuning::lab(),
        include: None,
        init_sql: String::new(),
    };
    let mut managed = vec!["binlog_do_db", "binlog_ignore_db"];
    managed.extend(server.managed().into_iter().map(|(name, _)| name));
    managed.extend(contract::RULES.iter().map(|rule| rule.variable));
    // This one adds to the agent's list.
    managed.retain(|name| *name != "plugin_load_add");
    option.last_of(&managed).map(|_| MANAGED)
}

fn refuse_seaweedfs(name: &str) -> Option<&'static str> {
    match name {
        "volumeSizeLimitMB" => Some("set `volume_mib` instead"),
        name => SEAWEEDFS_MANAGED.contains(&name).then_some(MANAGED),
    }
}

fn refuse_redis(name: &str) -> Option<&'static str> {
    match name.to_ascii_lowercase().as_str() {
        "maxmemory" => Some(FROM_MEMORY),
        "maxmemory-policy" => Some("set `maxmemory_policy` beside `settings` instead"),
        _ => server_settings::refuse_redis(name),
    }
}
