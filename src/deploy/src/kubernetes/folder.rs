//! Reads a tier's folder, and writes the rendered files into it.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use anyhow::Context as _;

use super::files::{Files, NOTE};
use super::routers::{self, component};
use super::secrets::originals;
use super::{platform, render};
use crate::credentials::replace_private;
use crate::site::quorate_yaml::layout::files::RENEWAL_KEY;
use crate::site::quorate_yaml::{FILE, LOCK_FILE, SecretStorage, Values, load, locked, resolve};

#[cfg(test)]
#[path = "folder_test.rs"]
mod folder_test;

/// The header of a generated `quorate.yaml`.
const VALUES_NOTE: &str =
    "# What Quorate sets up in Kubernetes. Change it, run `quorate manifests` again, then `kubectl apply -k`.\n";

/// Writes all files into `dir`, creating it if necessary. Existing secrets and an existing `quorate.yaml` are kept. Only
/// the clusters in `removed` may leave an existing site.
pub fn write(dir: &Path, removed: &[String]) -> anyhow::Result<Values> {
    write_into(dir, dir, removed)
}

/// Writes the files for the input in `dir` into `output`, which has that input and the secrets, or copies of them.
pub(crate) fn write_into(dir: &Path, output: &Path, removed: &[String]) -> anyhow::Result<Values> {
    let (values, lock) = load::input(dir, removed)?;
    create_dir(output)?;
    lock.write(&output.join(LOCK_FILE))?;
    fill(output, &values)?;
    Ok(values)
}

/// Whether the folder was generated from these settings.
pub(crate) fn is_current(dir: &Path, values: &Values) -> bool {
    fs::read_to_string(dir.join("kustomization.yaml")).is_ok_and(|text| text.ends_with(&render::footer(values)))
}

/// Writes the source files of a tier's Secrets into `dir`, even with `secrets: cluster`.
pub(crate) fn write_secrets(dir: &Path, values: &Values) -> anyhow::Result<()> {
    let mut values = values.clone();
    values.secrets = SecretStorage::Folder;
    fill(dir, &values)
}

/// Adds a router to every workload in `manifests`, along with its Secret if the folder has it. `dir` is the folder that
/// `quorate manifests` has written. Returns the manifests and warnings.
pub fn inject(dir: &Path, cluster: Option<&str>, manifests: &str) -> anyhow::Result<(String, Vec<String>)> {
    let values = load::read_existing(dir)?;
    let (group, mut secret) = (values.cluster(cluster)?, Files::default());
    if values.secrets == SecretStorage::Folder {
        for key in component::secret_keys(&values, group) {
            let path = dir.join(component::folder(group)).join(&key);
            let text = fs::read_to_string(&path)
                .with_context(|| format!("reading `{}`; `quorate manifests` writes it", path.display()))?;
            secret.put(key, text);
        }
    }
    routers::inject::inject(&values, group, &secret, manifests)
}

fn fill(dir: &Path, values: &Values) -> anyhow::Result<()> {
    create_dir(dir)?;
    if locked::lacks_settings(dir) {
        let text = serde_saphyr::to_string(values).context("writing YAML")?;
        replace_private(&dir.join(FILE), format!("{VALUES_NOTE}{text}").as_bytes())?;
    }
    let mut secrets = Default::default();
    if values.secrets == SecretStorage::Folder {
        create_dir(&dir.join("secrets"))?;
        secrets = originals::ensure(dir, values)?;
    }
    let mut files = render::files(&resolve::site(values), values, secrets)?.0;
    remove_outdated(dir, values)?;
    // The kustomization comes last, because its footer marks the folder as current.
    let last = files.remove_entry("kustomization.yaml");
    for (name, text) in files.into_iter().chain(last) {
        let path = dir.join(name);
        create_dir(path.parent().unwrap_or(dir))?;
        replace_private(&path, text.as_bytes())?;
    }
    Ok(())
}

/// Removes the files of an earlier run that may hold secrets, or would apply a disabled component. The user's own manifests stay.
fn remove_outdated(dir: &Path, values: &Values) -> anyhow::Result<()> {
    let sidecars = values.router_groups().map(|group| dir.join(component::folder(group)));
    for path in sidecars.filter(|path| path.exists()) {
        fs::remove_dir_all(&path).with_context(|| format!("emptying `{}`", path.display()))?;
    }
    let optional = [platform::DIR, "addons/coredns", "addons"].map(|name| fs::read_dir(dir.join(name)));
    let mut outdated = Vec::from_iter(optional.into_iter().flatten().flatten().flatten().map(|it| it.path()));
    outdated.retain(|path| {
        let is_yaml = path.extension().is_some_and(|it| it == "yaml");
        is_yaml && fs::read_to_string(path).is_ok_and(|text| text.starts_with(NOTE.trim_end()))
    });
    if values.secrets == SecretStorage::Folder && !values.renew_certificates {
        outdated.push(dir.join("secrets").join(RENEWAL_KEY));
    }
    for path in outdated.iter().filter(|path| path.exists()) {
        fs::remove_file(path).with_context(|| format!("removing `{}`", path.display()))?;
    }
    Ok(())
}

fn create_dir(path: &Path) -> anyhow::Result<()> {
    let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
    created.with_context(|| format!("making `{}`", path.display()))
}
