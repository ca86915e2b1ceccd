//! The Redis servers of a host, and the task that creates the cluster.

use std::path::Path;

use quorate_api::tls::Role;
use quorate_supervisor::config::RedisPolicy;

use super::component::{Component, NOTE, state_dir};
use super::host::{Host, SECOND_PORT, tls_flags};
use super::secrets::REDIS;
use super::settings::{Redis, Settings};
use crate::credentials::redis_login;
use crate::redis_conf::{CACHE_AGENT_FLAGS, RedisConf, Site, Tls};
use crate::server_settings;

/// The cluster's name at the supervisors.
pub(super) const CLUSTER: &str = "redis";
/// The name, client port and metrics port of each server. Routers have the standard port.
const SERVERS: [(&str, u16, u16); 3] = [
    ("redis-a", 7379, 9106),
    ("redis-b", 7380, 9107),
    ("redis-c", 7381, 9112),
];

/// The endpoints of all servers. The list begins with one server per host, and `redis create` makes those the masters.
pub(super) fn nodes(settings: &Settings, redis: &Redis) -> Vec<String> {
    SERVERS
        .iter()
        .take(redis.replicas + 1)
        .flat_map(|(_, port, _)| settings.endpoints(&redis.hosts, *port))
        .collect()
}

pub(super) fn servers(host: &Host<'_>, redis: &Redis) -> anyhow::Result<Vec<Component>> {
    let (password, nodes) = (host.secrets.read(REDIS)?, nodes(host.settings, redis));
    let mut components = Vec::new();
    for (name, port, metrics) in SERVERS.into_iter().take(redis.replicas + 1) {
        let mut own = Component::new(name, "redis", &["redis-server"]);
        host.certify(&mut own, Role::Redis, name)?;
        own.listeners
            .extend([port, port + SECOND_PORT].map(|port| host.settings.any(port)));
        let login = format!("--password-file={}", own.file("password", password.as_str()));
        let config =
            config(host, redis, &own, &state_dir(name), host.settings.port(port)) + &redis_login(password.trim());
        let mut arguments = vec![
            format!("redis serve --fence-writes {login}"),
            format!("--nodes={}", nodes.join(",")),
        ];
        arguments.extend(host.agent_flags(&mut own, Role::Redis, CLUSTER, metrics));
        if redis.policy == RedisPolicy::Cache {
            arguments.push(CACHE_AGENT_FLAGS.join(" "));
        }
        arguments.push(format!("-- redis-server {}", own.file("redis.conf", config)));
        own.server(
            name,
            None,
            &arguments,
            server_settings::redis_stop_timeout_s(redis.maxmemory_mib),
        );
        if nodes.first() == Some(&host.settings.endpoint(host.name, port)) {
            let command = format!(
                "/usr/bin/quorate redis create --wait --masters={} {login} {} --tls-name={} {}",
                redis.hosts.len(),
                tls_flags(&own, ""),
                Role::Redis.dns_suffix(),
                nodes.join(" ")
            );
            own.task("redis-create", &command);
        }
        components.push(own);
    }
    Ok(components)
}

fn config(host: &Host<'_>, redis: &Redis, own: &Component, data: &str, port: u16) -> String {
    let files = own.tls();
    let conf = RedisConf {
        port,
        tls: Some(Tls {
            ca: &files.ca,
            identity: Some((&files.cert, &files.key)),
        }),
        dir: Path::new(data),
        site: Site::Host {
            name: host.name,
            maxmemory_mib: redis.maxmemory_mib,
        },
        eviction: match redis.policy {
            RedisPolicy::Store => "noeviction",
            RedisPolicy::Cache => "allkeys-lru",
        },
        settings: &redis.settings,
    };
    format!("{NOTE}{conf}")
}
