//! Writes the folder of manifests for `kubectl apply -k`.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use anyhow::Context as _;
use quorate_api::pki::CA_CERT;
use serde::Serialize;
use serde_json::{Value, json};

use super::chart::Generated;
use super::objects::{PART_OF, annotate_settings_digest, digest, labels, yaml};
use super::secrets::Secrets;
use super::{
    backup, certificates, chart, contents, mariadb, platform, redis, routers, seaweedfs, secrets_job, sidecar,
    supervisors,
};
use crate::credentials::replace_private;
use crate::site::quorate_yaml::layout::backup::router_file;
use crate::site::quorate_yaml::layout::files::ROUTER;
use crate::site::quorate_yaml::{Backup, Database, FILE, LOCK_FILE, SecretStorage, Values, load, resolve};
use crate::site::{Site, roles};

#[cfg(test)]
#[path = "folder_test.rs"]
mod folder_test;

/// The header of the manifests that each run overwrites.
const NOTE: &str = "# Written by `quorate manifests`; change quorate.yaml and run it again.\n";
/// A separate file, because Helm creates the namespace itself.
const NAMESPACE: &str = "namespace.yaml";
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
    let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(output);
    created.with_context(|| format!("making `{}`", output.display()))?;
    lock.write(&output.join(LOCK_FILE))?;
    fill(output, &values)?;
    Ok(values)
}

/// Whether the folder was generated from these settings.
pub(crate) fn is_current(dir: &Path, values: &Values) -> bool {
    fs::read_to_string(dir.join("kustomization.yaml")).is_ok_and(|text| text.ends_with(&digest_footer(values)))
}

fn digest_footer(values: &Values) -> String {
    format!("# From the answers {}.\n", digest(&json!(values).to_string()))
}

/// Writes the source files of a tier's Secrets into `dir`, even with `secrets: cluster`.
pub(crate) fn write_secrets(dir: &Path, values: &Values) -> anyhow::Result<()> {
    fill(
        dir,
        &Values {
            secrets: SecretStorage::Folder,
            ..values.clone()
        },
    )
}

fn fill(dir: &Path, values: &Values) -> anyhow::Result<()> {
    let site = &resolve::site(values);
    let folder = Folder { dir, values, site };
    folder.make("config")?;
    if !dir.join(FILE).exists() {
        let text = serde_saphyr::to_string(values).context("writing YAML")?;
        folder.put(FILE, &format!("{VALUES_NOTE}{text}"))?;
    }
    if values.secrets == SecretStorage::Folder {
        folder.put(".gitignore", "secrets/\nsidecar-*/\n")?;
        folder.make("secrets")?;
        Secrets::new(dir).ensure(values)?;
    } else {
        // The folder of a cluster that was removed may still have its passwords.
        folder.put(
            ".gitignore",
            &format!("secrets/\nsidecar-*/{ROUTER}\nsidecar-*/{}*\n", redis::PASSWORD),
        )?;
    }
    folder.supervisors()?;
    for cluster in values.router_groups() {
        folder.router_group(cluster)?;
        folder.sidecar(cluster)?;
    }
    for redis in values.redis.iter() {
        let (settings, mut objects) = (redis::settings(redis), redis::objects(values, redis));
        annotate_settings_digest(&mut objects, &settings);
        folder.put(format!("config/{}.conf", redis.name), &settings)?;
        folder.objects(&redis.name, &objects)?;
    }
    for config in values.seaweedfs.iter() {
        folder.objects(&config.name, &seaweedfs::objects(values, config))?;
    }
    if let Some(settings) = &values.backup {
        folder.backup(settings)?;
    }
    for optional in [platform::DIR, "addons/coredns", "addons"] {
        folder.remove_generated(optional)?;
    }
    for (name, objects) in platform::files(values)? {
        folder.make(platform::DIR)?;
        folder.objects(&name, &objects)?;
    }
    for (name, objects) in super::addons::directory::files(values) {
        folder.make(Path::new(name).with_file_name(""))?;
        folder.objects(name, &objects)?;
    }
    folder.kustomization()?;
    folder.chart()
}

struct Folder<'a> {
    dir: &'a Path,
    values: &'a Values,
    site: &'a Site,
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
        let mut settings = String::new();
        for supervisor in &self.site.supervisors {
            let config = roles::supervisor(self.site, supervisor)?;
            settings = self.config(format!("config/{}.yaml", supervisor.member.id), &config)?;
        }
        let namespace = json!({
            "apiVersion": "v1", "kind": "Namespace",
            "metadata": {"name": self.values.namespace, "labels": {
                PART_OF: "quorate", "pod-security.kubernetes.io/enforce": "restricted", "istio-injection": "disabled",
            }},
        });
        self.put(NAMESPACE, &format!("{NOTE}{}", yaml(&[namespace])?))?;
        let mut objects = supervisors::objects(self.values);
        annotate_settings_digest(&mut objects, &settings);
        objects.push(routers::account());
        objects.extend(certificates::requests(self.values));
        if self.values.secrets == SecretStorage::Cluster {
            objects.extend(secrets_job::objects(self.values, &contents::secrets(self.values)));
        }
        self.objects("supervisors", &objects)
    }

    fn database(&self, cluster: &str, database: &Database) -> anyhow::Result<Vec<Value>> {
        // Only the first node's configuration is hashed: the others differ only in name and server id, and adding a
        // node must not restart them.
        let mut settings = None;
        for declared in self.site.mariadb.iter().filter(|it| it.name == cluster) {
            for node in &declared.nodes {
                let config = roles::agent(self.site, declared, node);
                let text = self.config(format!("config/{}.yaml", node.member.id), &config)?;
                settings.get_or_insert(text);
            }
        }
        let mut settings = settings.unwrap_or_default();
        if let Some(file) = mariadb::option_file(cluster, database) {
            let options = mariadb::options(database);
            self.put(format!("config/{file}"), &options)?;
            settings += &options;
        }
        let mut objects = mariadb::objects(self.values, cluster, database);
        annotate_settings_digest(&mut objects, &settings);
        Ok(objects)
    }

    /// Writes a group's routers, with its MariaDB cluster if it has one.
    fn router_group(&self, cluster: &str) -> anyhow::Result<()> {
        let mut objects = match self.values.clusters.get(cluster) {
            Some(database) => self.database(cluster, database)?,
            None => Vec::new(),
        };
        if self.values.routers > 0 {
            self.config(format!("config/{cluster}-router.yaml"), &self.router(cluster, false)?)?;
            objects.extend(routers::objects(self.values, cluster));
        }
        self.objects(cluster, &objects)
    }

    fn router(&self, group: &str, is_sidecar: bool) -> anyhow::Result<quorate_router::Config> {
        let mut routers = self.site.routers.iter();
        let router = routers.find(|it| it.cluster == group && it.is_sidecar == is_sidecar);
        roles::router(
            self.site,
            router.with_context(|| format!("the site has no router for `{group}`"))?,
        )
    }

    fn backup(&self, settings: &Backup) -> anyhow::Result<()> {
        let worker = self.site.backup.as_ref().context("the site has no backup worker")?;
        let mut texts = self.config("config/backup.yaml", &roles::backup(self.site, worker)?)?;
        for router in &worker.routers {
            let file = format!("config/{}", router_file(&router.cluster));
            texts += &self.config(file, &roles::router(self.site, router)?)?;
        }
        self.objects(Backup::NAME, &backup::objects(self.values, settings, &texts))
    }

    fn sidecar(&self, cluster: &str) -> anyhow::Result<()> {
        let dir = sidecar::folder(cluster);
        // Files of an earlier run may contain secrets.
        if self.dir.join(&dir).exists() {
            fs::remove_dir_all(self.dir.join(&dir)).with_context(|| format!("emptying `{}`", dir.display()))?;
        }
        self.make(&dir)?;
        for (file, patch) in sidecar::patches(self.values, cluster) {
            self.config(dir.join(file), &patch)?;
        }
        self.config(
            dir.join("kustomization.yaml"),
            &sidecar::component(self.values, cluster),
        )?;
        if self.values.secrets == SecretStorage::Cluster {
            return Ok(());
        }
        self.config(dir.join("router.yaml"), &self.router(cluster, true)?)?;
        for file in sidecar::credentials(self.values, cluster) {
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
        if self.values.secrets == SecretStorage::Cluster {
            return Ok(Vec::new());
        }
        let root =
            fs::read_to_string(self.dir.join("secrets/pki").join(CA_CERT)).context("reading the root certificate")?;
        let of_sidecars = |name: &str| self.values.router_groups().any(|it| routers::secret(it, true) == name);
        let mut secrets = contents::secrets(self.values);
        for secret in secrets.iter_mut().filter(|secret| !of_sidecars(&secret.name)) {
            secret.secret_type = Some(format!("quorate.io/from-folder-{}", digest(&root)));
        }
        Ok(secrets)
    }

    /// The manifest files with objects other than ConfigMaps and Secrets.
    fn resources(&self) -> Vec<String> {
        let has_objects = |group: &&str| self.values.routers > 0 || self.values.clusters.contains_key(*group);
        ["supervisors"]
            .into_iter()
            .chain(self.values.router_groups().filter(has_objects))
            .chain(self.values.redis.iter().map(|it| it.name.as_str()))
            .chain(self.values.seaweedfs.iter().map(|it| it.name.as_str()))
            .chain(self.values.backup.iter().map(|_| Backup::NAME))
            .map(|name| format!("{name}.yaml"))
            .collect()
    }

    fn kustomization(&self) -> anyhow::Result<()> {
        let mut resources = vec![NAMESPACE.to_owned()];
        resources.extend(self.resources());
        let mut kustomization = json!({
            "apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization",
            "namespace": self.values.namespace,
            "resources": resources,
            "configMapGenerator": contents::configs(self.values),
            "secretGenerator": self.installed_secrets()?,
            // Certificates, tokens and router settings are reloaded without a restart, which a hashed name would force.
            "generatorOptions": {"disableNameSuffixHash": true, "labels": labels("quorate")},
        });
        platform::extend_kustomization(&mut kustomization, self.values)?;
        self.put(
            "kustomization.yaml",
            &format!("{NOTE}{}{}", yaml(&[kustomization])?, digest_footer(self.values)),
        )
    }

    /// Adds the files that make the folder a Helm chart.
    fn chart(&self) -> anyhow::Result<()> {
        self.make("templates")?;
        self.config("Chart.yaml", &chart::description())?;
        self.put(".helmignore", chart::IGNORED)?;
        self.put("values.yaml", chart::HELM_VALUES)?;
        let objects =
            chart::objects(&self.values.namespace, &self.resources()) + &platform::chart_template(self.values)?;
        self.put("templates/objects.yaml", &objects)?;
        let generated = chart::generated(&contents::configs(self.values), &self.installed_secrets()?);
        self.put("templates/generated.yaml", &generated)
    }
}
