//! The supervisor and the MariaDB agent of a host. Their files leave out the settings that keep their defaults.

use quorate_api::tls::Role;
use quorate_supervisor::config::RaftProfile;
use serde_json::{Value, json};

use super::component::{Component, state_dir};
use super::host::{Host, LINK, client_tls, id};
use super::secrets::{ACCOUNTS, REDIS, TOKENS};
use super::settings::{Mariadb, server_id};
use super::{redis, seaweedfs};

const RAFT: u16 = 7001;
pub(super) const API: u16 = 7003;
const DOOR: u16 = 7306;

pub(super) fn supervisor(host: &Host<'_>) -> anyhow::Result<Component> {
    let (settings, mut own) = (host.settings, Component::new("supervisor", "quorate", &[]));
    let peers = settings.supervisors.iter().map(|peer| {
        let [raft, link, api] = [RAFT, LINK, API].map(|port| settings.endpoint(peer, port));
        json!({"id": id("supervisor", peer), "raft": raft, "link": link, "api": format!("https://{api}")})
    });
    let mut config = json!({
        "id": host.certify(&mut own, Role::Supervisor, "supervisor")?,
        "data_dir": "/var/lib/quorate/raft",
        "listen": {"raft": own.listen(settings.any(RAFT)), "link": own.listen(settings.any(LINK)), "api": own.listen(settings.any(API))},
        "peers": Value::from_iter(peers),
        "raft_profile": settings.raft_profile.unwrap_or(RaftProfile::Tolerant),
        "tls": own.tls(),
        "tokens_file": own.file(TOKENS, host.secrets.read(TOKENS)?),
    });
    if let Some(mariadb) = &settings.mariadb {
        for node in &mariadb.hosts {
            config["clusters"][&settings.name]["nodes"][id("mariadb", node)] =
                json!({"door": settings.endpoint(node, DOOR)});
        }
    } else {
        config["tier"] = json!(settings.name);
    }
    if let Some(cluster) = &settings.redis {
        config["redis"][redis::CLUSTER] = json!({
            "nodes": redis::nodes(settings, cluster),
            "password_file": own.file(REDIS, host.secrets.read(REDIS)?),
            "policy": cluster.policy,
            "tls": client_tls(&own, Role::Redis),
        });
    }
    if let Some(store) = &settings.seaweedfs {
        config["seaweedfs"][seaweedfs::CLUSTER] = json!({
            "masters": settings.endpoints(store.masters(), seaweedfs::MASTER),
            "default_policy": true,
            "tls": client_tls(&own, Role::Seaweedfs),
        });
    }
    if let Some(backup) = &settings.backup {
        config["backup"] = json!(backup.schedule);
    }
    own.role::<quorate_supervisor::Config>(
        &config,
        include_str!("../../../../manifests/systemd/quorate-supervisor.service"),
    )
}

pub(super) fn agent(host: &Host<'_>, mariadb: &Mariadb) -> anyhow::Result<Component> {
    let settings = host.settings;
    let mut own = Component::new("agent", "mysql", &["mariadbd", "mariadb-backup"]);
    for account in ACCOUNTS {
        own.file(account, host.secrets.read(&format!("mariadb/{account}"))?);
    }
    let links = settings.endpoints(&settings.supervisors, LINK);
    let pool = mariadb.buffer_pool_mib;
    let mut config = json!({
        "node": host.certify(&mut own, Role::Agent, "mariadb")?,
        "cluster": settings.name,
        "supervisors": Value::from_iter(links.iter().map(|link| json!({"address": link}))),
        "door": {"listen": own.listen(settings.any(DOOR))},
        "relay": {"listen": own.listen(settings.loopback(7307))},
        "metrics": {"listen": own.listen(settings.any(9104))},
        "tls": own.tls(),
        "secrets_dir": own.dir(),
        "server": {
            "home": format!("{}/mariadb", state_dir("agent")),
            "server_id": server_id(host.name),
            "sizes": {"buffer_pool_mib": pool, "redo_log_mib": (pool / 4).clamp(32, 4096)},
        },
    });
    if let Some(include) = &mariadb.include {
        config["server"]["include"] = json!(include);
    }
    own.role::<quorate_agent::Config>(
        &config,
        include_str!("../../../../manifests/systemd/quorate-agent.service"),
    )
}
