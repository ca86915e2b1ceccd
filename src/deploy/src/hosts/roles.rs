//! The components of a host that read a configuration file: supervisor, MariaDB agent, router and backup worker.

use std::net::SocketAddr;

use quorate_api::tls::Role;
use quorate_output::Problem;
use serde_json::{Map, Value, json};

use super::component::Component;
use super::config_file::without_defaults;
use super::host::Host;
use super::secrets::ACCOUNTS;
use crate::site::hosts_yaml::resolve::saved_secret;
use crate::site::hosts_yaml::settings::invalid;
use crate::site::hosts_yaml::{FILE, LOCK_FILE, names};
use crate::site::{Backup, MariadbCluster, MariadbNode, Router, Supervisor, roles};

/// The sections of a router's configuration that `hosts.yaml` may set.
const SECTIONS: [&str; 10] = [
    "listen",
    "limits",
    "reads",
    "pool",
    "server",
    "threads",
    "local_infile",
    "client_tls",
    "redis",
    "s3",
];
const LISTENERS: [&str; 9] = [
    "/listen/rw",
    "/listen/ro",
    "/listen/tunnel",
    "/listen/admin",
    "/redis/listen",
    "/redis/cache",
    "/s3/listen",
    "/inference/http",
    "/inference/grpc",
];

pub(super) fn supervisor(host: &Host<'_>, supervisor: &Supervisor) -> anyhow::Result<Component> {
    let mut own = host.component(
        Component::new("supervisor", "quorate", &[]),
        Role::Supervisor,
        &supervisor.member,
    )?;
    let listen = supervisor.listen;
    own.listeners.extend([listen.raft, listen.link, listen.api]);
    let mut config = without_defaults(
        &roles::supervisor(host.site, supervisor)?,
        &["/raft_profile", "/backup"],
    )?;
    for cluster in &host.site.redis {
        config["redis"][&cluster.name]["policy"] = json!(cluster.policy);
    }
    own.role::<quorate_supervisor::Config>(
        host.name,
        &config,
        include_str!("../../../../manifests/systemd/quorate-supervisor.service"),
    )
}

pub(super) fn agent(host: &Host<'_>, cluster: &MariadbCluster, node: &MariadbNode) -> anyhow::Result<Component> {
    let own = Component::new("agent", "mysql", &["mariadbd", "mariadb-backup"]);
    let mut own = host.component(own, Role::Agent, &node.member)?;
    for account in ACCOUNTS {
        own.start_file(account, host.secrets.read(&format!("mariadb/{account}"))?);
    }
    own.start_file(
        quorate_mariadb::rotated::FILE,
        host.secrets.values.mariadb_file(&cluster.name)?,
    );
    own.listeners.extend([node.listen, node.relay, node.metrics]);
    own.role::<quorate_agent::Config>(
        host.name,
        &without_defaults(&roles::agent(host.site, cluster, node), &[])?,
        include_str!("../../../../manifests/systemd/quorate-agent.service"),
    )
}

/// The settings under `router` in `hosts.yaml` overrule the generated ones.
pub(super) fn router(host: &Host<'_>, router: &Router) -> anyhow::Result<Component> {
    let mut own = host.component(Component::new("router", "quorate", &[]), Role::Router, &router.member)?;
    let mut shown = vec!["/redis/listen", "/s3/listen", "/inference"];
    if !host.site.mariadb.is_empty() {
        shown.extend(["/listen/rw", "/listen/ro"]);
    }
    let mut config = without_defaults(&roles::router(host.site, router)?, &shown)?;
    if let Some(listener) = router.redis.first() {
        config["redis"]["durability"] = json!(listener.durability);
    }
    merge(&mut config, &names::router_sections(host.settings))?;
    let addresses = LISTENERS.iter().filter_map(|it| config.pointer(it)?.as_str());
    own.listeners
        .extend(addresses.filter_map(|it| it.parse::<SocketAddr>().ok()));
    own.role::<quorate_router::Config>(
        host.name,
        &config,
        include_str!("../../../../manifests/systemd/quorate-router.service"),
    )
}

fn merge(config: &mut Value, sections: &Map<String, Value>) -> Result<(), Problem> {
    for (name, section) in sections {
        if !SECTIONS.contains(&name.as_str()) {
            return Err(invalid(
                format!("router.{name} cannot be set"),
                &format!("use {}", SECTIONS.join(", ")),
            ));
        }
        match (&mut config[name], section) {
            (Value::Object(generated), Value::Object(given)) => generated.extend(given.clone()),
            (Value::Object(_), _) => {
                return Err(invalid(
                    format!("router.{name} is not a map"),
                    "write `key: value` below it",
                ));
            }
            (absent, given) => *absent = given.clone(),
        }
    }
    if sections.contains_key("client_tls") {
        config["self_signed_tls"] = false.into();
    }
    Ok(())
}

/// `source` and `lock` are the contents of `hosts.yaml` and its lock file.
pub(super) fn worker(host: &Host<'_>, backup: &Backup, source: &[u8], lock: &str) -> anyhow::Result<Component> {
    let mut own = host.component(Component::new("backup", "mysql", &[]), Role::Backup, &backup.member)?;
    for file in &host.secrets.files {
        own.files.insert(saved_secret(file), host.secrets.read(file)?.into());
    }
    // A running job keeps the passwords that it began with.
    own.watched
        .extend(backup.member.secrets.values().map(|path| path.display().to_string()));
    own.file(FILE, source);
    own.file(LOCK_FILE, lock);
    own.listeners.extend(backup.metrics);
    if !host.site.mariadb.is_empty() {
        own.programs.extend(["mariadbd", "mariadb-backup"]);
    }
    own.programs.extend(host.site.redis.first().map(|_| "redis-server"));
    let user = format!("/mariadb/{}/user", host.settings.name);
    own.role::<quorate_backup::Config>(
        host.name,
        &without_defaults(&roles::backup(host.site, backup)?, &[&user])?,
        include_str!("../../../../manifests/systemd/quorate-backup.service"),
    )
}
