//! Generates and updates the Secrets of a tier with `secrets: cluster`.
//!
//! ```text
//!   Secret quorate-root ─► temporary `secrets` directory ─► generate or renew ─► quorate-root, then the pods' Secrets
//! ```
//!
//! A password is generated only if neither `quorate-root` nor a Secret in the tier's namespace has it, and it is stored
//! in `quorate-root` before any pod receives it.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::Context as _;
use quorate_api::pki::CA_CERT;
use quorate_kubernetes::{Kubernetes, Secret};
use quorate_output::{Exit, Problem};

use crate::credentials::replace_private;
use crate::kubernetes::chart::{Generated, entry};
use crate::kubernetes::secrets_job::ROOT;
use crate::kubernetes::{contents, folder, routers};
use crate::site::quorate_yaml::layout::files::CA;
use crate::site::quorate_yaml::{SecretStorage, Values};

/// Replaces `/` in the keys of the root Secret. No generated file name contains it.
const SEPARATOR: &str = "_";

type Files = BTreeMap<String, Vec<u8>>;

/// A pending update of a Secret whose content differs from the desired one.
#[expect(missing_debug_implementations, reason = "it holds secrets")]
pub struct Change {
    /// `NAMESPACE/NAME`.
    pub name: String,
    kubernetes: Kubernetes,
    present: Secret,
    files: Files,
}

impl Change {
    fn of(kubernetes: &Kubernetes, name: &str, present: Secret, files: Files) -> Option<Self> {
        (present.files != files).then(|| Self {
            name: format!("{}/{name}", kubernetes.namespace()),
            kubernetes: kubernetes.clone(),
            present,
            files,
        })
    }

    /// Writes the Secret. Fails if another client has changed it since it was read.
    pub async fn apply(self) -> anyhow::Result<()> {
        let stored = self.kubernetes.write_secret(self.present, self.files).await;
        stored.with_context(|| format!("writing the Secret {}", self.name))
    }
}

/// Computes the pending updates. The root Secret comes first, so that no pod gets a password that is not stored there.
/// If the cluster has no root Secret, `dir/secrets` is imported.
pub async fn plan_changes(kubernetes: &Kubernetes, dir: &Path, values: &Values) -> anyhow::Result<Vec<Change>> {
    if values.secrets == SecretStorage::Folder {
        let remedy = "`quorate manifests` makes them; or set `secrets: cluster` in quorate.yaml";
        return Err(Problem::usage("this tier keeps its secrets in its folder", remedy).into());
    }
    let root = kubernetes.secret(ROOT).await?;
    let mut known = if root.files.is_empty() {
        pack(&dir.join("secrets"))?
    } else {
        root.files.clone()
    };
    let mut wanted = Vec::new();
    for secret in contents::secrets(values) {
        let client = match &secret.namespace {
            Some(namespace) => Kubernetes::from_kubeconfig(namespace).await?,
            None => kubernetes.clone(),
        };
        let present = client.secret(&secret.name).await?;
        // Secrets in other namespaces are copies, which applications may be able to change.
        if secret.namespace.is_none() {
            adopt(&mut known, &secret, &present.files)?;
        }
        wanted.push((client, secret, present));
    }
    let work = tempfile::tempdir().context("making a temporary folder")?;
    unpack(&known, &work.path().join("secrets"))?;
    folder::write_secrets(work.path(), values)?;
    let mut changes = Vec::from_iter(Change::of(kubernetes, ROOT, root, pack(&work.path().join("secrets"))?));
    for (client, secret, present) in wanted {
        let mut files = Files::new();
        for (key, path) in secret.files.iter().map(|file| entry(file)) {
            files.insert(
                key.to_owned(),
                fs::read(work.path().join(path)).with_context(|| format!("reading `{path}`"))?,
            );
        }
        changes.extend(Change::of(&client, &secret.name, present, files));
    }
    Ok(changes)
}

/// Lets `change` read and write the root Secret as a `secrets` directory. Fails if another client writes it meanwhile.
pub(super) async fn edit_root<T>(
    kubernetes: &Kubernetes,
    change: impl FnOnce(&Path) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let root = kubernetes.secret(ROOT).await?;
    if root.files.is_empty() {
        let remedy = "install the tier first, or restore that Secret from its backup";
        return Err(Problem::new(
            format!("there is no Secret {ROOT} in {}", kubernetes.namespace()),
            remedy,
        )
        .into());
    }
    let work = tempfile::tempdir().context("making a temporary folder")?;
    unpack(&root.files, work.path())?;
    let result = change(work.path())?;
    if let Some(changed) = Change::of(kubernetes, ROOT, root, pack(work.path())?) {
        changed.apply().await?;
    }
    Ok(result)
}

/// The update of a namespace's copy of a sidecar Secret, if it has an outdated one of this tier.
pub(super) async fn refresh_copy(from: &Kubernetes, to: &Kubernetes, cluster: &str) -> anyhow::Result<Option<Change>> {
    let change = share(from, to, cluster).await?;
    Ok(change.filter(|it| it.present.files.contains_key(CA) && it.present.files.get(CA) == it.files.get(CA)))
}

/// The namespace and name of every generated Secret, in either mode.
pub(crate) fn generated(values: &Values) -> Vec<(String, String)> {
    let secrets = contents::secrets(values).into_iter();
    secrets
        .map(|it| (it.namespace.unwrap_or_else(|| values.namespace.clone()), it.name))
        .chain([(values.namespace.clone(), ROOT.to_owned())])
        .collect()
}

/// Copies into `root` the files that only a Secret in use has: the root may have been restored from a backup that
/// predates a cluster. Fails if that Secret belongs to another CA.
fn adopt(root: &mut Files, secret: &Generated, in_use: &Files) -> Result<(), Problem> {
    let own = root.get(&format!("pki{SEPARATOR}{CA_CERT}"));
    if in_use
        .get(CA)
        .is_some_and(|roots| own.is_none_or(|own| !roots.starts_with(own)))
    {
        let why = format!(
            "the Secret {ROOT} is missing, or is not the one that {} was made from: new passwords would lock everybody out",
            secret.name
        );
        let remedy = "restore it from its backup, or run `quorate secrets make DIR` where DIR/secrets is this tier's";
        return Err(Problem::new(why, remedy).exiting(Exit::Refused));
    }
    for (key, path) in secret.files.iter().map(|file| entry(file)) {
        if let (Some(path), Some(bytes)) = (path.strip_prefix("secrets/"), in_use.get(key)) {
            root.entry(path.replace('/', SEPARATOR))
                .or_insert_with(|| bytes.clone());
        }
    }
    Ok(())
}

/// The update that copies a cluster's sidecar Secret into another namespace; `None` if the copy is current.
pub async fn share(from: &Kubernetes, to: &Kubernetes, cluster: &str) -> anyhow::Result<Option<Change>> {
    let name = routers::secret(cluster, true);
    let original = from.secret(&name).await?;
    if original.files.is_empty() {
        let why = format!("there is no Secret {name} in the namespace {}", from.namespace());
        let remedy = "install the tier first, and wait for its Job quorate-secrets";
        return Err(Problem::new(why, remedy).into());
    }
    Ok(Change::of(to, &name, to.secret(&name).await?, original.files))
}

/// Reads all files below `dir`, keyed by their flattened paths. Empty if `dir` does not exist.
fn pack(dir: &Path) -> anyhow::Result<Files> {
    let mut files = Files::new();
    if !dir.exists() {
        return Ok(files);
    }
    for found in fs::read_dir(dir).with_context(|| format!("reading `{}`", dir.display()))? {
        let found = found?;
        let (name, path) = (found.file_name().to_string_lossy().into_owned(), found.path());
        if path.is_dir() {
            files.extend(
                pack(&path)?
                    .into_iter()
                    .map(|(inner, bytes)| (format!("{name}{SEPARATOR}{inner}"), bytes)),
            );
        } else {
            files.insert(
                name,
                fs::read(&path).with_context(|| format!("reading `{}`", path.display()))?,
            );
        }
    }
    Ok(files)
}

fn unpack(files: &Files, dir: &Path) -> anyhow::Result<()> {
    for (name, bytes) in files {
        let stays_inside = name.split(SEPARATOR).all(|part| !matches!(part, "" | ".."));
        anyhow::ensure!(stays_inside, "the Secret {ROOT} has an unexpected file `{name}`");
        let path = dir.join(name.replace(SEPARATOR, "/"));
        fs::create_dir_all(path.parent().unwrap_or(dir))?;
        replace_private(&path, bytes)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_that_went_through_the_cluster_stay_as_they_are() {
        let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let values: Values =
            serde_saphyr::from_str("{secrets: cluster, redis: [{}, {name: b}], seaweedfs: [{}, {name: c}]}").unwrap();
        folder::write_secrets(first.path(), &values).unwrap();
        let root = pack(&first.path().join("secrets")).unwrap();
        assert!(root.contains_key("pki_ca.key") && root.contains_key("mariadb_app"));
        unpack(&root, &second.path().join("secrets")).unwrap();
        folder::write_secrets(second.path(), &values).unwrap();
        assert!(root == pack(&second.path().join("secrets")).unwrap());
    }

    #[test]
    fn a_secret_cannot_name_a_file_outside_its_folder() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["_tmp_x", "a_.._.._x"] {
            unpack(&Files::from([(name.to_owned(), Vec::new())]), &dir.path().join("in")).unwrap_err();
        }
    }
}
