//! Clients for the tier's engines. Credentials are read for each job, so a rotation needs no restart.

use std::collections::BTreeMap;
use std::path::Path;

use quorate_api::redis::RedisTls;
use quorate_redis::{Account, Client, Tls};

use crate::config::{Config, RedisAccess};
use crate::mariadb::restore::{Settings, Tier, Workspace};
use crate::redis::Scratch;
use crate::seaweedfs::Gateway;
use crate::{Context as _, Error, Result};

pub(super) fn mariadb(config: &Config, cluster: &str) -> Result<Tier> {
    let access = entry(&config.mariadb, "mariadb", cluster)?;
    Ok(Tier {
        address: access.router.clone(),
        user: access.user.clone(),
        password: password(&access.password_file)?,
    })
}

pub(super) fn workspace(config: &Config, settings: Option<Settings>) -> Workspace {
    Workspace {
        directory: config.scratch_dir(),
        limit: config.scratch_limit(),
        buffer_pool_mib: None,
        include: config.mariadb_include.clone(),
        settings,
    }
}

pub(super) fn redis_nodes(config: &Config, cluster: &str) -> Result<Client> {
    let access = entry(&config.redis, "redis", cluster)?;
    redis_client(access, access.tls.as_ref())
}

/// A client for the router, and its address.
pub(super) fn redis_router(config: &Config, cluster: &str) -> Result<(Client, String)> {
    let access = entry(&config.redis, "redis", cluster)?;
    Ok((redis_client(access, access.router_tls.as_ref())?, access.router.clone()))
}

pub(super) fn redis_scratch(config: &Config) -> Scratch {
    match &config.redis_sidecar_dir {
        Some(directory) => Scratch::Sidecar {
            socket: directory.join("redis.sock"),
        },
        None => Scratch::Spawn {
            program: None,
            directory: config.scratch_dir(),
        },
    }
}

pub(super) fn gateway(config: &Config, cluster: &str, identity: &quorate_api::tls::Tls) -> Result<Gateway> {
    let access = entry(&config.seaweedfs, "seaweedfs", cluster)?;
    Gateway::new(access)?.with_filers(&access.filers, access.filers_tls.then_some(identity))
}

fn redis_client(access: &RedisAccess, tls: Option<&RedisTls>) -> Result<Client> {
    let account = Account {
        user: access.user.clone(),
        password: access.password_file.as_deref().map(password).transpose()?,
    };
    let tls = tls.map(|it| Tls::load(&it.ca, it.cert.as_deref().zip(it.key.as_deref()), it.name.as_deref()));
    Ok(Client::new(account).encrypted(tls.transpose().context("cannot load the certificates for Redis")?))
}

fn entry<'a, T>(entries: &'a BTreeMap<String, T>, section: &str, cluster: &str) -> Result<&'a T> {
    entries.get(cluster).ok_or_else(|| {
        Error::failed(format!(
            "the backup worker's configuration lacks `{section}.{cluster}`. Add it and restart the worker"
        ))
    })
}

fn password(path: &Path) -> Result<String> {
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read `{}`", path.display()))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}
