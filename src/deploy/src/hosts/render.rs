//! The files of one host, by their paths in its directory.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::pki::CA_CERT;
use sha2::{Digest as _, Sha256};

use super::component::Component;
use super::host::Host;
use super::{accounts, redis, roles, seaweedfs};
use crate::site::hosts_yaml::Input;
use crate::site::hosts_yaml::settings::invalid;

/// The list that `install.sh` reads. It also marks a host's directory as generated.
pub(super) const CONTENTS: &str = "contents";

/// The components that the host runs.
pub(super) fn components(host: &Host<'_>, input: &Input) -> anyhow::Result<Vec<Component>> {
    let (site, settings, mut all) = (host.site, host.settings, Vec::new());
    for supervisor in site.supervisors.iter().filter(|it| host.runs(&it.member)) {
        all.push(roles::supervisor(host, supervisor)?);
    }
    for cluster in &site.mariadb {
        for node in cluster.nodes.iter().filter(|it| host.runs(&it.member)) {
            all.push(roles::agent(host, cluster, node)?);
        }
    }
    for router in site.routers.iter().filter(|it| host.runs(&it.member)) {
        all.push(roles::router(host, router)?);
    }
    let redis = settings.redis.as_ref().filter(|it| host.is_in(&it.hosts));
    if let Some((cluster, redis)) = site.redis.first().zip(redis) {
        all.extend(redis::servers(host, cluster, redis)?);
    }
    if settings.store_host().is_some_and(|it| it == host.name) {
        all.push(seaweedfs::database(host)?);
    }
    if settings.accounts_host().is_some_and(|it| it == host.name) {
        all.push(accounts::task(settings, &host.secrets.values)?);
    }
    if let Some(cluster) = settings.seaweedfs.as_ref().filter(|it| host.is_in(&it.hosts)) {
        all.push(seaweedfs::servers(host, cluster)?);
    }
    if let Some(backup) = site.backup.as_ref().filter(|it| host.runs(&it.member)) {
        all.push(roles::worker(host, backup, &input.source, &input.lock.text()?)?);
    }
    Ok(all)
}

/// The components' files and units, the script that installs them, and its list.
pub(super) fn files(host: &Host<'_>, components: &[Component]) -> anyhow::Result<BTreeMap<String, Vec<u8>>> {
    let ca = Sha256::digest(host.secrets.read(&format!("pki/{CA_CERT}"))?);
    let ca = u32::from_be_bytes([ca[0], ca[1], ca[2], ca[3]]);
    // Other ports would cut an installed host off from its tier.
    let offset = match host.settings.port_offset {
        0 => String::new(),
        offset => format!(", port_offset {offset}"),
    };
    let (mut ports, mut files) = (BTreeSet::new(), BTreeMap::new());
    let mut contents = BTreeSet::from([format!(
        "identity {} of tier {}, CA {ca:08x}{offset}\n",
        host.name, host.settings.name
    )]);
    for component in components {
        contents.extend(component.programs.iter().map(|program| format!("program {program}\n")));
        for address in &component.listeners {
            if !ports.insert(address.port()) {
                let what = format!("port {} is used twice on host {}", address.port(), host.name);
                return Err(invalid(what, "choose another under `router`").into());
            }
            contents.insert(format!("listen {address}\n"));
        }
        for (path, content) in &component.files {
            files.insert(path.trim_start_matches('/').to_owned(), content.clone());
            contents.insert(format!("file {} {path}\n", component.user));
        }
        for (unit, text) in &component.units {
            files.insert(format!("etc/systemd/system/{unit}"), text.clone().into());
            contents.insert(format!("unit {unit}\n"));
        }
    }
    files.insert("install.sh".to_owned(), include_bytes!("install.sh").into());
    files.insert(CONTENTS.to_owned(), String::from_iter(contents).into());
    Ok(files)
}
