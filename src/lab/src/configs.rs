//! Writes the configurations of a lab's [`Site`]. Every setting in which they differ from a real site's is in this file.

use anyhow::Context as _;
use quorate_deploy::credentials::replace_private;
use quorate_deploy::site::{Router, Site, Supervisor, roles};
use quorate_router::ClientTls;
use serde::Serialize;

use super::dir::LabDir;

/// The connection limit of the agents' proxies and the routers: enough for a benchmark's ten thousand idle sessions.
const CONNECTIONS_MAX: u16 = 16_384;
/// How long a volume server may be away: long enough for a restart, and short enough for interactive use.
const VOLUME_GRACE_S: u32 = 10;
/// How long routers hold a request: longer than on a site, for a busy machine. It must stay under five seconds, after
/// which redis-py by default sends the request again, so that both copies could be executed.
const REDIS_WAIT_MS: u64 = 4000;
const S3_WAIT_MS: u64 = 60_000;

/// Writes the files of the supervisors, the MariaDB agents, the routers and the backup worker.
pub(super) fn write_all(dir: &LabDir, site: &Site) -> anyhow::Result<()> {
    for it in &site.supervisors {
        write(dir, &it.member.id, &supervisor(site, it)?)?;
    }
    for cluster in &site.mariadb {
        for node in &cluster.nodes {
            let mut config = roles::agent(site, cluster, node);
            (config.door.direct_clients, config.door.connections_max) = (true, CONNECTIONS_MAX.into());
            config.server.template = Some(dir.template());
            write(dir, &node.member.id, &config)?;
        }
    }
    for it in &site.routers {
        write(dir, &it.member.id, &router(site, it)?)?;
    }
    let mut worker = site.backup.iter();
    worker.try_for_each(|it| write(dir, &it.member.id, &roles::backup(site, it)?))
}

/// A supervisor's configuration.
pub(super) fn supervisor(site: &Site, supervisor: &Supervisor) -> anyhow::Result<quorate_supervisor::Config> {
    let mut config = roles::supervisor(site, supervisor)?;
    config.seaweedfs.values_mut().for_each(|it| it.grace_s = VOLUME_GRACE_S);
    Ok(config)
}

fn router(site: &Site, router: &Router) -> anyhow::Result<quorate_router::Config> {
    let mut config = roles::router(site, router)?;
    config.limits.max_connections = CONNECTIONS_MAX.into();
    config.client_tls = site.redis.iter().any(|it| it.has_tls).then(|| ClientTls {
        cert: config.tls.cert.clone(),
        key: config.tls.key.clone(),
        ca: None,
        required: false,
    });
    for (side, listener) in config.redis.iter_mut().zip(&router.redis) {
        (side.cluster, side.wait_ms) = (Some(listener.cluster.clone()), REDIS_WAIT_MS);
    }
    config.s3.iter_mut().for_each(|side| side.wait_ms = S3_WAIT_MS);
    Ok(config)
}

/// Writes the configuration of one process.
pub(super) fn write(dir: &LabDir, id: &str, config: &impl Serialize) -> anyhow::Result<()> {
    let yaml = serde_saphyr::to_string(config).with_context(|| format!("writing the configuration of {id}"))?;
    replace_private(&dir.conf(id), yaml.as_bytes())
}
