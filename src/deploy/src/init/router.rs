//! The router of a host: generated settings, and those under `router` in `hosts.yaml`.

use quorate_api::tls::Role;
use quorate_output::Problem;
use serde_json::{Map, Value, json};

use super::component::{Component, state_dir};
use super::host::{Host, LINK, client_tls, id};
use super::listeners::{address, redis_listener, s3_listener, tunnel};
use super::secrets::REDIS;
use super::settings::invalid;
use super::{redis, seaweedfs};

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

pub(super) fn router(host: &Host<'_>) -> anyhow::Result<Component> {
    let (settings, mut own) = (host.settings, Component::new("router", "quorate", &[]));
    let links: Map<String, Value> = settings
        .supervisors
        .iter()
        .map(|peer| (id("supervisor", peer), settings.endpoint(peer, LINK).into()))
        .collect();
    let mut config = json!({
        "router": host.certify(&mut own, Role::Router, "router")?,
        "cluster": settings.name,
        "supervisors": links,
        "tls": own.tls(),
        "state_file": format!("{}/routes.json", state_dir("router")),
    });
    if settings.mariadb.is_some() {
        config["listen"] =
            json!({"rw": settings.loopback(3306), "ro": settings.loopback(3307), "tunnel": tunnel(settings)});
        config["service"] = json!({"password_file": own.file("mariadb", host.secrets.read("mariadb/router")?)});
        config["self_signed_tls"] = true.into();
    } else {
        config["mariadb"] = false.into();
    }
    config["listen"]["admin"] = json!(settings.any(9105));
    if let Some(cluster) = &settings.redis {
        config["redis"] = json!({
            "nodes": redis::nodes(settings, cluster),
            "listen": redis_listener(settings),
            "durability": cluster.durability,
            "cache": settings.loopback(6380),
            "password_file": own.file(REDIS, host.secrets.read(REDIS)?),
            "tls": client_tls(&own, Role::Redis),
        });
    }
    if let Some(store) = &settings.seaweedfs {
        config["s3"] = json!({
            "gateways": settings.endpoints(store.filers(), seaweedfs::GATEWAY),
            "filers": settings.endpoints(store.filers(), seaweedfs::FILER_HTTP),
            "filers_paired": true,
            "filers_tls": true,
            "listen": s3_listener(settings),
        });
    }
    if let Some(inference) = &settings.inference {
        config["inference"] = json!(inference);
    }
    merge(&mut config, &settings.router)?;
    let addresses = LISTENERS.iter().filter_map(|pointer| address(config.pointer(pointer)?));
    own.listeners.extend(addresses);
    own.role::<quorate_router::Config>(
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
