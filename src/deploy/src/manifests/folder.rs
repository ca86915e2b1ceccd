//! Writes the folder of manifests for `kubectl apply -k`.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use anyhow::Context as _;
use quorate_api::pki::CA_CERT;
use serde::Serialize;
use serde_json::{Value, json};

use super::answers::{Answers, Backup, Custody, Database, FILE, answers};
use super::chart::Generated;
use super::files::ROUTER;
use super::objects::{PART_OF, digest, labels, started_with, yaml};
use super::previous::Previous;
use super::secrets::Secrets;
use super::{
    backup, certificates, chart, configs, contents, custodian, databases, platform, redis, routers, seaweedfs, sidecar,
    supervisors,
};
use crate::credentials::replace_private;

#[cfg(test)]
#[path = "folder_test.rs"]
mod folder_test;

/// The header of the manifests that each run overwrites.
const NOTE: &str = "# Written by `quorate manifests`; change quorate.yaml and run it again.\n";
/// A separate file, because Helm creates the namespace itself.
const NAMESPACE: &str = "namespace.yaml";
/// The header of a generated `quorate.yaml`.
const ANSWERS_NOTE: &str =
    "# What Quorate sets up in Kubernetes. Change it, run `quorate manifests` again, then `kubectl apply -k`.\n";

/// Writes all files into `dir`, creating it if necessary. Existing secrets and an existing `quorate.yaml` are kept.
pub fn write(dir: &Path) -> anyhow::Result<Answers> {
    let answers = answers(dir)?;
    Previous::read(dir).check(&answers)?;
    fill(dir, &answers)?;
    Ok(answers)
}

/// Whether the folder was generated from these settings.
pub(crate) fn is_current(dir: &Path, answers: &Answers) -> bool {
    fs::read_to_string(dir.join("kustomization.yaml")).is_ok_and(|text| text.ends_with(&written_from(answers)))
}

fn written_from(answers: &Answers) -> String {
    format!("# From the answers {}.\n", digest(&json!(answers).to_string()))
}

/// Writes the source files of a tier's Secrets into `dir`, even with `secrets: cluster`.
pub(super) fn write_secrets(dir: &Path, answers: &Answers) -> anyhow::Result<()> {
    fill(
        dir,
        &Answers {
            secrets: Custody::Folder,
            ..answers.clone()
        },
    )
}

fn fill(dir: &Path, answers: &Answers) -> anyhow::Result<()> {
    let folder = Folder { dir, answers };
    folder.make("config")?;
    if !dir.join(FILE).exists() {
        let text = serde_saphyr::to_string(answers).context("writing YAML")?;
        folder.put(FILE, &format!("{ANSWERS_NOTE}{text}"))?;
    }
    if answers.secrets == Custody::Folder {
        folder.put(".gitignore", "secrets/\nsidecar-*/\n")?;
        folder.make("secrets")?;
        Secrets::new(dir).ensure(answers)?;
    } else {
        // The folder of a cluster that was removed may still have its passwords.
        folder.put(
            ".gitignore",
            &format!("secrets/\nsidecar-*/{ROUTER}\nsidecar-*/{}*\n", redis::PASSWORD),
        )?;
    }
    folder.supervisors()?;
    for cluster in answers.router_groups() {
        folder.router_group(cluster)?;
        folder.sidecar(cluster)?;
    }
    for redis in answers.redis.iter() {
        let (settings, mut objects) = (redis::settings(redis), redis::objects(answers, redis));
        started_with(&mut objects, &settings);
        folder.put(format!("config/{}.conf", redis.name), &settings)?;
        folder.objects(&redis.name, &objects)?;
    }
    for config in answers.seaweedfs.iter() {
        folder.objects(&config.name, &seaweedfs::objects(answers, config))?;
    }
    if let Some(settings) = &answers.backup {
        folder.backup(settings)?;
    }
    for optional in [platform::DIR, "addons/coredns", "addons"] {
        folder.remove_generated(optional)?;
    }
    for (name, objects) in platform::files(answers) {
        folder.make(platform::DIR)?;
        folder.objects(&name, &objects)?;
    }
    for (name, objects) in super::addons::files(answers) {
        folder.make(Path::new(name).with_file_name(""))?;
        folder.objects(name, &objects)?;
    }
    folder.kustomization()?;
    folder.chart()
}

struct Folder<'a> {
    dir: &'a Path,
    answers: &'a Answers,
}

impl Folder<'_> {
    fn make(&self, name: impl AsRef<Path>) -> anyhow::Result<()> {
        let path = self.dir.join(name);
        let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(&path);
        made.with_context(|| format!("making `{}`", path.display()))
    }

    /// Removes an earlier run's files from a directory, so that a disabled component cannot be applied. The user's own files stay.
    fn remove_generated(&self, name: &str) -> anyhow::Result<()> {
        let dir = self.dir.join(name);
        for path in fs::read_dir(&dir).into_iter().flatten().flatten().map(|it| it.path()) {
            let is_yaml = path.extension().is_some_and(|it| it == "yaml");
            if is_yaml && fs::read_to_string(&path).is_ok_and(|text| text.starts_with(NOTE.trim_end())) {
                fs::remove_file(&path).with_context(|| format!("removing `{}`", path.display()))?;
            }
        }
        Ok(())
    }

    fn put(&self, name: impl AsRef<Path>, text: &str) -> anyhow::Result<()> {
        replace_private(&self.dir.join(name), text.as_bytes())
    }

    fn objects(&self, name: &str, objects: &[Value]) -> anyhow::Result<()> {
        self.put(format!("{name}.yaml"), &format!("{NOTE}{}", yaml(objects)?))
    }

    /// Writes a configuration file, and returns its text.
    fn config(&self, name: impl AsRef<Path>, config: &impl Serialize) -> anyhow::Result<String> {
        let text = serde_saphyr::to_string(config).context("writing YAML")?;
        self.put(name, &text)?;
        Ok(text)
    }

    fn supervisors(&self) -> anyhow::Result<()> {
        let (previous, mut settings) = (Previous::read(self.dir), String::new());
        for name in supervisors::names() {
            let config = configs::supervisor(self.answers, &previous, &name);
            settings = self.config(format!("config/{name}.yaml"), &config)?;
        }
        let namespace = json!({
            "apiVersion": "v1", "kind": "Namespace",
            "metadata": {"name": self.answers.namespace, "labels": {
                PART_OF: "quorate", "pod-security.kubernetes.io/enforce": "restricted", "istio-injection": "disabled",
            }},
        });
        self.put(NAMESPACE, &format!("{NOTE}{}", yaml(&[namespace])?))?;
        let mut objects = supervisors::objects(self.answers);
        started_with(&mut objects, &settings);
        objects.push(routers::account());
        objects.extend(certificates::requests(self.answers));
        if self.answers.secrets == Custody::Cluster {
            objects.extend(custodian::objects(self.answers, &contents::secrets(self.answers)));
        }
        self.objects("supervisors", &objects)
    }

    fn database(&self, cluster: &str, database: &Database) -> anyhow::Result<Vec<Value>> {
        // Only the first node's configuration is hashed: the others differ only in name and server id, and adding a
        // node must not restart them.
        let mut settings = None;
        for (nth, node) in (0..).zip(databases::names(cluster, database)) {
            let config = configs::agent(self.answers, (cluster, database), (nth, &node));
            let text = self.config(format!("config/{node}.yaml"), &config)?;
            settings.get_or_insert(text);
        }
        let mut settings = settings.unwrap_or_default();
        if let Some(file) = databases::option_file(cluster, database) {
            let options = databases::options(database);
            self.put(format!("config/{file}"), &options)?;
            settings += &options;
        }
        let mut objects = databases::objects(self.answers, cluster, database);
        started_with(&mut objects, &settings);
        Ok(objects)
    }

    /// Writes a group's routers, with its MariaDB cluster if it has one.
    fn router_group(&self, cluster: &str) -> anyhow::Result<()> {
        let mut objects = match self.answers.clusters.get(cluster) {
            Some(database) => self.database(cluster, database)?,
            None => Vec::new(),
        };
        if self.answers.routers > 0 {
            self.config(
                format!("config/{cluster}-router.yaml"),
                &configs::router(self.answers, cluster, false),
            )?;
            objects.extend(routers::objects(self.answers, cluster));
        }
        self.objects(cluster, &objects)
    }

    fn backup(&self, settings: &Backup) -> anyhow::Result<()> {
        let mut texts = self.config("config/backup.yaml", &backup::files::worker(self.answers, settings))?;
        for (index, group) in backup::files::router_groups(self.answers) {
            let file = format!("config/{}", backup::files::router_file(group));
            texts += &self.config(file, &backup::files::router(self.answers, index, group))?;
        }
        self.objects(Backup::NAME, &backup::objects(self.answers, settings, &texts))
    }

    fn sidecar(&self, cluster: &str) -> anyhow::Result<()> {
        let dir = sidecar::folder(cluster);
        // Files of an earlier run may contain secrets.
        if self.dir.join(&dir).exists() {
            fs::remove_dir_all(self.dir.join(&dir)).with_context(|| format!("emptying `{}`", dir.display()))?;
        }
        self.make(&dir)?;
        for (file, patch) in sidecar::patches(self.answers, cluster) {
            self.config(dir.join(file), &patch)?;
        }
        self.config(
            dir.join("kustomization.yaml"),
            &sidecar::component(self.answers, cluster),
        )?;
        if self.answers.secrets == Custody::Cluster {
            return Ok(());
        }
        self.config(dir.join("router.yaml"), &configs::router(self.answers, cluster, true))?;
        for file in sidecar::credentials(self.answers, cluster) {
            let (to, from) = chart::entry(&file);
            let path = self.dir.join(from);
            let text = fs::read_to_string(&path).with_context(|| format!("reading `{}`", path.display()))?;
            self.put(dir.join(to), &text)?;
        }
        Ok(())
    }

    /// The Secrets that are installed with the folder.
    ///
    /// Their type contains a digest of this folder's root CA. A Secret's type is immutable, so another folder cannot
    /// replace the passwords of a running tier. The sidecars' Secrets keep the default type, because applications also
    /// install them.
    fn installed_secrets(&self) -> anyhow::Result<Vec<Generated>> {
        if self.answers.secrets == Custody::Cluster {
            return Ok(Vec::new());
        }
        let root =
            fs::read_to_string(self.dir.join("secrets/pki").join(CA_CERT)).context("reading the root certificate")?;
        let of_sidecars = |name: &str| self.answers.router_groups().any(|it| routers::secret(it, true) == name);
        let mut secrets = contents::secrets(self.answers);
        for secret in secrets.iter_mut().filter(|secret| !of_sidecars(&secret.name)) {
            secret.seal = Some(format!("quorate.io/from-folder-{}", digest(&root)));
        }
        Ok(secrets)
    }

    /// The manifest files with objects other than ConfigMaps and Secrets.
    fn resources(&self) -> Vec<String> {
        let has_objects = |group: &&str| self.answers.routers > 0 || self.answers.clusters.contains_key(*group);
        ["supervisors"]
            .into_iter()
            .chain(self.answers.router_groups().filter(has_objects))
            .chain(self.answers.redis.iter().map(|it| it.name.as_str()))
            .chain(self.answers.seaweedfs.iter().map(|it| it.name.as_str()))
            .chain(self.answers.backup.iter().map(|_| Backup::NAME))
            .map(|name| format!("{name}.yaml"))
            .collect()
    }

    fn kustomization(&self) -> anyhow::Result<()> {
        let mut resources = vec![NAMESPACE.to_owned()];
        resources.extend(self.resources());
        let mut kustomization = json!({
            "apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization",
            "namespace": self.answers.namespace,
            "resources": resources,
            "configMapGenerator": contents::configs(self.answers),
            "secretGenerator": self.installed_secrets()?,
            // Certificates, tokens and router settings are reloaded without a restart, which a hashed name would force.
            "generatorOptions": {"disableNameSuffixHash": true, "labels": labels("quorate")},
        });
        platform::extend_kustomization(&mut kustomization, self.answers)?;
        self.put(
            "kustomization.yaml",
            &format!("{NOTE}{}{}", yaml(&[kustomization])?, written_from(self.answers)),
        )
    }

    /// Adds the files that make the folder a Helm chart.
    fn chart(&self) -> anyhow::Result<()> {
        self.make("templates")?;
        self.config("Chart.yaml", &chart::description())?;
        self.put(".helmignore", chart::IGNORED)?;
        self.put("values.yaml", chart::VALUES)?;
        let objects =
            chart::objects(&self.answers.namespace, &self.resources()) + &platform::chart_template(self.answers);
        self.put("templates/objects.yaml", &objects)?;
        let generated = chart::generated(&contents::configs(self.answers), &self.installed_secrets()?);
        self.put("templates/generated.yaml", &generated)
    }
}
