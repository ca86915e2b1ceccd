//! Reads `hosts.yaml` and writes one directory per host.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_api::pki::CA_CERT;
use quorate_output::{Exit, Problem};
use serde::Serialize;
use sha2::{Digest as _, Sha256};

use super::component::{Component, create_private_dir};
use super::host::Host;
use super::roles::{self, API};
use super::secrets::{BACKUP_KEY, Secrets, TOKEN};
use super::settings::{FILE, Settings, invalid};
use super::validate::validate;
use super::{backup, redis, router, seaweedfs};
use crate::config::read_values;
use crate::credentials::replace_private;

const EXAMPLE: &str = include_str!("hosts.yaml");
/// The list that `install.sh` reads. It also marks a host's directory as generated.
const CONTENTS: &str = "contents";

/// The result of `quorate init`.
#[derive(Debug, Serialize)]
pub struct Generated {
    /// The systemd units of each host.
    pub hosts: BTreeMap<String, Vec<String>>,
    /// The URLs of the supervisors' REST API.
    pub api: Vec<String>,
    /// The root certificate.
    pub ca: PathBuf,
    /// The file with the admin token.
    pub token_file: PathBuf,
    /// The key of the backup repository, if there is one.
    pub backup_key: Option<PathBuf>,
}

/// Writes an example `hosts.yaml` into `dir`.
pub fn write_example(dir: &Path) -> anyhow::Result<()> {
    put(&dir.join(FILE), EXAMPLE.as_bytes())
}

/// Generates `dir/hosts` from `dir/hosts.yaml`. Existing secrets are kept.
pub fn generate(dir: &Path) -> anyhow::Result<Generated> {
    let settings = read(&dir.join(FILE))?;
    let source = fs::read(dir.join(FILE)).with_context(|| format!("reading {FILE}"))?;
    let (output, secrets_dir) = (dir.join("hosts"), dir.join("secrets"));
    let ca = secrets_dir.join("pki").join(CA_CERT);
    check_previous(&output, &ca)?;
    let secrets = Secrets::ensure(&secrets_dir, &settings)?;
    let staging = tempfile::tempdir_in(dir).context("creating a temporary directory")?;
    let (staged, mut hosts) = (staging.path().join("new"), BTreeMap::new());
    for name in settings.hosts.keys() {
        let host = Host {
            name,
            settings: &settings,
            secrets: &secrets,
        };
        let components = components(&host, &source)?;
        if components.is_empty() {
            return Err(invalid(
                format!("host {name} has no role"),
                "add it to `routers` or an engine, or remove it",
            )
            .into());
        }
        write_host(&staged.join(name), &host, &components)?;
        hosts.insert(
            name.clone(),
            components.into_iter().flat_map(|it| it.units.into_keys()).collect(),
        );
    }
    let replacing = || format!("replacing `{}`", output.display());
    if output.exists() {
        fs::rename(&output, staging.path().join("old")).with_context(replacing)?;
    }
    fs::rename(&staged, &output).with_context(replacing)?;
    for private in [&output, &secrets_dir] {
        put(&private.join(".gitignore"), b"*\n")?;
    }
    let api = settings.endpoints(&settings.supervisors, API);
    Ok(Generated {
        hosts,
        api: api.iter().map(|endpoint| format!("https://{endpoint}")).collect(),
        ca,
        token_file: secrets_dir.join(TOKEN),
        backup_key: settings.backup.is_some().then(|| secrets_dir.join(BACKUP_KEY)),
    })
}

fn read(path: &Path) -> Result<Settings, Problem> {
    let parsed = read_values::<Settings>(path).map_err(|mut problem| {
        "correct the file; docs/install.md lists all settings".clone_into(&mut problem.remedy);
        problem
    })?;
    if let Some(mistake) = parsed.pasted_values().first() {
        return Err(invalid(mistake, ""));
    }
    if let Some(key) = parsed.ignored_keys().first() {
        return Err(invalid(format!("{key} has no value"), "set it, or remove the line"));
    }
    validate(&parsed.value)?;
    Ok(parsed.value)
}

/// Refuses to replace files that this command did not write, or the credentials of a tier that may be running.
fn check_previous(output: &Path, ca: &Path) -> anyhow::Result<()> {
    if !output.exists() {
        return Ok(());
    }
    let refuse = |what: String, remedy: &str| -> anyhow::Result<()> {
        Err(Problem::new(what, remedy).exiting(Exit::Refused).into())
    };
    for entry in fs::read_dir(output).with_context(|| format!("reading `{}`", output.display()))? {
        let path = entry?.path();
        if !path.ends_with(".gitignore") && !path.join(CONTENTS).exists() {
            return refuse(
                format!("`{}` was not written by `quorate init`", path.display()),
                "move it away, or use another directory",
            );
        }
        if !ca.exists() {
            return refuse(
                format!(
                    "`{}` is missing; new credentials would not match the installed hosts",
                    ca.display()
                ),
                "put the `secrets` directory back. If the tier was never installed, delete `hosts`",
            );
        }
    }
    Ok(())
}

fn components(host: &Host<'_>, source: &[u8]) -> anyhow::Result<Vec<Component>> {
    let (settings, mut all) = (host.settings, Vec::new());
    if host.is_in(&settings.supervisors) {
        all.push(roles::supervisor(host)?);
    }
    if let Some(mariadb) = settings.mariadb.as_ref().filter(|it| host.is_in(&it.hosts)) {
        all.push(roles::agent(host, mariadb)?);
    }
    if settings.has_router(host.name) {
        all.push(router::router(host)?);
    }
    if let Some(cluster) = settings.redis.as_ref().filter(|it| host.is_in(&it.hosts)) {
        all.extend(redis::servers(host, cluster)?);
    }
    if settings.store_host().is_some_and(|it| it == host.name) {
        all.push(seaweedfs::database(host)?);
    }
    if let Some(cluster) = settings.seaweedfs.as_ref().filter(|it| host.is_in(&it.hosts)) {
        all.push(seaweedfs::servers(host, cluster)?);
    }
    if let Some(backup) = settings.backup.as_ref().filter(|it| it.host == host.name) {
        all.push(backup::worker(host, backup, source)?);
    }
    Ok(all)
}

fn write_host(dir: &Path, host: &Host<'_>, components: &[Component]) -> anyhow::Result<()> {
    let ca = Sha256::digest(host.secrets.read(&format!("pki/{CA_CERT}"))?);
    let ca = u32::from_be_bytes([ca[0], ca[1], ca[2], ca[3]]);
    // Other ports would cut an installed host off from its tier.
    let offset = match host.settings.port_offset {
        0 => String::new(),
        offset => format!(", port_offset {offset}"),
    };
    let mut ports = BTreeSet::new();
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
            put(&dir.join(path.trim_start_matches('/')), content)?;
            contents.insert(format!("file {} {path}\n", component.user));
        }
        for (unit, text) in &component.units {
            put(&dir.join("etc/systemd/system").join(unit), text.as_bytes())?;
            contents.insert(format!("unit {unit}\n"));
        }
    }
    put(&dir.join("install.sh"), include_bytes!("install.sh"))?;
    put(&dir.join(CONTENTS), String::from_iter(contents).as_bytes())
}

fn put(path: &Path, content: &[u8]) -> anyhow::Result<()> {
    if let Some(dir) = path.parent() {
        create_private_dir(dir)?;
    }
    replace_private(path, content)
}
