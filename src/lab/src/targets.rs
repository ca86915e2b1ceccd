//! The default targets of the `redis` and `storage` commands when `--lab` is given instead of an address.

use std::path::{Path, PathBuf};

use quorate_api::redis::RedisTls;
use quorate_output::Problem;
use quorate_supervisor::config::SeaweedfsConfig;

use super::dir::LabDir;
use super::site::site;
use super::spec::{LabSpec, WeedRole};
use super::{configs, redis};

/// The servers of one of a lab's Redis Clusters; none without a lab.
pub fn redis_servers(lab: Option<&Path>, cluster: Option<&str>) -> anyhow::Result<Vec<String>> {
    let Some(spec) = load(lab)? else { return Ok(Vec::new()) };
    let names = Vec::from_iter(spec.redis_clusters().into_iter().map(|it| it.name));
    Ok(choose("redis", &names, cluster)?
        .map(|name| spec.redis_addresses(&name))
        .unwrap_or_default())
}

/// The TLS settings for a lab's Redis servers, if they use TLS.
pub fn redis_tls(lab: Option<&Path>) -> anyhow::Result<Option<RedisTls>> {
    let (Some(dir), Some(spec)) = (lab, load(lab)?) else {
        return Ok(None);
    };
    let first = spec.redis_ports().into_iter().next().filter(|_| spec.redis_tls);
    first
        .map(|server| Ok(redis::tls(&LabDir::at(dir)?, &server.id)))
        .transpose()
}

/// The settings with which the lab's first supervisor reaches SeaweedFS; `None` without a lab.
pub fn seaweedfs_access(lab: Option<&Path>, cluster: Option<&str>) -> anyhow::Result<Option<SeaweedfsConfig>> {
    let (Some(dir), Some(spec)) = (lab, load(lab)?) else {
        return Ok(None);
    };
    let site = site(&LabDir::at(dir)?, &spec)?;
    let name = choose("seaweedfs", &spec.seaweedfs_clusters(), cluster)?;
    let Some((first, name)) = site.supervisors.first().zip(name) else {
        return Ok(None);
    };
    Ok(configs::supervisor(&site, first)?.seaweedfs.remove(&name))
}

/// The working directory of a lab's first filer, if there is one.
pub fn filer_dir(lab: Option<&Path>, cluster: Option<&str>) -> anyhow::Result<Option<PathBuf>> {
    let (Some(dir), Some(spec)) = (lab, load(lab)?) else {
        return Ok(None);
    };
    let dir = LabDir::at(dir)?;
    let name = choose("seaweedfs", &spec.seaweedfs_clusters(), cluster)?;
    let filer = name.and_then(|name| spec.weed_servers(&name, WeedRole::Filer).into_iter().next());
    Ok(filer.map(|filer| dir.data(&filer.id)))
}

/// The cluster that `wanted` (`NAME` or `ENGINE/NAME`) selects; none if the lab lacks the engine.
fn choose(engine: &str, names: &[String], wanted: Option<&str>) -> Result<Option<String>, Problem> {
    let what = match wanted.map(|it| it.strip_prefix(&format!("{engine}/")).unwrap_or(it)) {
        _ if names.is_empty() => return Ok(None),
        None if names.len() == 1 => return Ok(names.first().cloned()),
        Some(name) if names.iter().any(|it| it == name) => return Ok(Some(name.to_owned())),
        Some(name) => format!("the lab has no {engine} cluster `{name}`"),
        None => format!("the lab has {} {engine} clusters", names.len()),
    };
    Err(Problem::usage(
        what,
        format!("use --cluster with one of: {}", names.join(", ")),
    ))
}

fn load(lab: Option<&Path>) -> anyhow::Result<Option<LabSpec>> {
    match lab {
        Some(dir) => match LabSpec::load(&LabDir::at(dir)?)? {
            Some(spec) => Ok(Some(spec)),
            None => {
                let what = format!("there is no lab in `{}`", dir.display());
                Err(Problem::usage(what, "see --lab and QUORATE_LAB").into())
            }
        },
        None => Ok(None),
    }
}
