//! What the verbs for single engines look at in a lab, unless an address is given.

use std::path::{Path, PathBuf};

use quorate_api::redis::RedisTls;
use quorate_supervisor::config::SeaweedfsConfig;

use super::spec::{LabSpec, RedisPorts, WeedRole};
use super::{LabDir, redis, seaweedfs};
use crate::output::Problem;

/// All Redis servers of a lab; none without a lab.
pub(crate) fn redis_servers(lab: Option<&Path>) -> anyhow::Result<Vec<String>> {
    let servers = |spec: LabSpec| spec.redis_ports().iter().map(RedisPorts::address).collect();
    Ok(load(lab)?.map(servers).unwrap_or_default())
}

/// How the Redis servers of a lab are spoken to, if they encrypt.
pub(crate) fn redis_tls(lab: Option<&Path>) -> anyhow::Result<Option<RedisTls>> {
    let (Some(dir), Some(spec)) = (lab, load(lab)?) else {
        return Ok(None);
    };
    let first = spec.redis_ports().into_iter().next().filter(|_| spec.redis_tls);
    first
        .map(|server| Ok(redis::tls(&LabDir::at(dir)?, &server.id)))
        .transpose()
}

/// How the SeaweedFS of a lab is reached: as its first supervisor does it. None without a lab.
pub(crate) fn seaweedfs_access(lab: Option<&Path>) -> anyhow::Result<Option<SeaweedfsConfig>> {
    let (Some(dir), Some(spec)) = (lab, load(lab)?) else {
        return Ok(None);
    };
    let (dir, first) = (LabDir::at(dir)?, spec.supervisor_ports().into_iter().next());
    Ok(first.and_then(|first| seaweedfs::config(&dir, &spec, &first.id)))
}

/// The working directory of a lab's first filer, if there is one.
pub(crate) fn filer_dir(lab: Option<&Path>) -> anyhow::Result<Option<PathBuf>> {
    let (Some(dir), Some(spec)) = (lab, load(lab)?) else {
        return Ok(None);
    };
    let dir = LabDir::at(dir)?;
    let filer = spec.weed_ports().into_iter().find(|it| it.role == WeedRole::Filer);
    Ok(filer.map(|filer| dir.data(&filer.id)))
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
