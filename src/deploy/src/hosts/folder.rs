//! Reads `hosts.yaml` and writes one directory per host.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use quorate_api::pki::CA_CERT;
use quorate_output::{Exit, Problem};
use serde::Serialize;

use super::host::Host;
use super::render::{self, CONTENTS};
use super::secrets::{S3, Secrets, TOKEN};
use crate::credentials::{S3_ADMIN, create_private_dir, replace_private};
use crate::secrets::s3;
use crate::site::hosts_yaml::resolve::{self, BACKUP_CA, BACKUP_KEY};
use crate::site::hosts_yaml::settings::invalid;
use crate::site::hosts_yaml::{self, FILE, LOCK_FILE};

const EXAMPLE: &str = include_str!("hosts.yaml");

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

/// Writes an example `hosts.yaml` into `dir`. If that had a site, `removed` must name all its clusters.
pub fn write_example(dir: &Path, removed: &[String]) -> anyhow::Result<()> {
    hosts_yaml::begin(dir, removed)?;
    put(&dir.join(FILE), EXAMPLE.as_bytes())
}

/// Generates `dir/hosts` from `dir/hosts.yaml`. Existing secrets are kept. Only the clusters in `removed` may leave an
/// existing site.
pub fn generate(dir: &Path, removed: &[String]) -> anyhow::Result<Generated> {
    let input = hosts_yaml::read(dir, removed)?;
    let settings = &input.settings;
    let (output, secrets_dir) = (dir.join("hosts"), dir.join("secrets"));
    let ca = secrets_dir.join("pki").join(CA_CERT);
    check_previous(&output, &ca)?;
    let secrets = Secrets::ensure(&secrets_dir, settings)?;
    let site = resolve::site(settings, secrets.has(BACKUP_CA));
    let staging = tempfile::tempdir_in(dir).context("creating a temporary directory")?;
    let (staged, mut hosts) = (staging.path().join("new"), BTreeMap::new());
    for name in settings.hosts.keys() {
        let host = Host {
            name,
            site: &site,
            settings,
            secrets: &secrets,
        };
        let components = render::components(&host, &input)?;
        if components.is_empty() && hosts_yaml::names::is_named(settings, name) {
            continue;
        }
        if components.is_empty() {
            return Err(invalid(
                format!("host {name} has no role"),
                "add it to `routers` or an engine, or remove it",
            )
            .into());
        }
        for (path, content) in render::files(&host, &components)? {
            put(&staged.join(name).join(path), &content)?;
        }
        hosts.insert(
            name.clone(),
            components.into_iter().flat_map(|it| it.units.into_keys()).collect(),
        );
    }
    input.lock.write(&dir.join(LOCK_FILE))?;
    let replacing = || format!("replacing `{}`", output.display());
    if output.exists() {
        fs::rename(&output, staging.path().join("old")).with_context(replacing)?;
    }
    fs::rename(&staged, &output).with_context(replacing)?;
    if settings.seaweedfs.is_some() {
        let id = s3::access_key(S3_ADMIN, secrets.values.state(S3)?.current());
        put(&secrets_dir.join(format!("{S3}.id")), id.as_bytes())?;
    }
    super::accounts::write_environments(&secrets_dir, &secrets.values)?;
    for private in [&output, &secrets_dir] {
        put(&private.join(".gitignore"), b"*\n")?;
    }
    Ok(Generated {
        hosts,
        api: site.apis(),
        ca,
        token_file: secrets_dir.join(TOKEN),
        backup_key: settings.backup.is_some().then(|| secrets_dir.join(BACKUP_KEY)),
    })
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

fn put(path: &Path, content: &[u8]) -> anyhow::Result<()> {
    if let Some(dir) = path.parent() {
        create_private_dir(dir)?;
    }
    replace_private(path, content)
}
