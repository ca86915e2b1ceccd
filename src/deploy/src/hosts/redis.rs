//! The Redis servers of a host, and the task that creates the cluster.

use std::path::Path;

use quorate_api::tls::Role;
use quorate_supervisor::config::RedisPolicy;

use super::component::{Component, NOTE};
use super::host::{Host, tls_flags};
use crate::redis_conf::{CACHE_AGENT_FLAGS, Environment, RedisConf, Tls};
use crate::secrets::redis_login;
use crate::server_settings;
use crate::site::RedisCluster;
use crate::site::hosts_yaml::ports::{REDIS_SERVERS, SECOND_PORT};
use crate::site::hosts_yaml::resolve::{REDIS_PASSWORD, state_dir};
use crate::site::hosts_yaml::settings::Redis;

pub(super) fn servers(host: &Host<'_>, cluster: &RedisCluster, redis: &Redis) -> anyhow::Result<Vec<Component>> {
    let (password, nodes) = (host.secrets.read(REDIS_PASSWORD)?, &cluster.servers);
    let passwords = redis_login(&host.secrets.values, &cluster.name, REDIS_PASSWORD, None)?;
    let mut components = Vec::new();
    for (name, port, metrics) in REDIS_SERVERS.into_iter().take(redis.replicas + 1) {
        let mut own = Component::new(name, "redis", &["redis-server"]);
        host.certify(&mut own, Role::Redis, name)?;
        own.listeners
            .extend([port, port + SECOND_PORT].map(|port| host.settings.any(port)));
        let login = format!("--password-file={}", own.start_file("password", password.as_str()));
        let config = config(host, redis, &own, &state_dir(name), host.settings.port(port)) + &passwords;
        let mut arguments = vec![
            format!("redis serve --fence-writes {login}"),
            format!("--nodes={}", nodes.join(",")),
        ];
        arguments.extend(host.agent_flags(&mut own, Role::Redis, &cluster.name, metrics));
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
        environment: Environment::Host {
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
