//! The folder that `kubectl apply -k` takes.

use std::fs;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use anyhow::Context as _;
use quorate_api::pki::{CA_CERT, ROUTERS_CERT, ROUTERS_KEY};
use serde::Serialize;
use serde_json::{Value, json};

use super::answers::{Answers, Custody, FILE, answers};
use super::chart::Generated;
use super::files::{ADMIN_TOKEN, ADMIN_TOKENS, CA, PASSWORDS, RENEWAL_KEY, ROUTER};
use super::objects::{PART_OF, digest, labels, started_with, yaml};
use super::secrets::Secrets;
use super::{certificates, chart, configs, custodian, databases, redis, routers, seaweedfs, sidecar, supervisors};
use crate::lab::inventory::replace_private;
use crate::output::Problem;

#[cfg(test)]
#[path = "folder_test.rs"]
mod folder_test;

/// What stands above every file that is written anew each time.
const NOTE: &str = "# Written by `quorate manifests`; change quorate.yaml and run it again.\n";
/// On its own, since Helm makes the namespace itself.
const NAMESPACE: &str = "namespace.yaml";
/// What stands above the answers.
const ANSWERS_NOTE: &str =
    "# What Quorate sets up in Kubernetes. Change it, run `quorate manifests` again, then `kubectl apply -k`.\n";

/// Writes everything into `dir`, which is made if it is missing. Secrets and answers that are there are kept.
pub(crate) fn write(dir: &Path) -> anyhow::Result<Answers> {
    let answers = answers(dir)?;
    keeps_clusters(dir, &answers)?;
    fill(dir, &answers)?;
    Ok(answers)
}

/// Whoever adds `clusters: {second: {}}` rarely means to drop the default one, and the supervisors would not start without it.
fn keeps_clusters(dir: &Path, answers: &Answers) -> Result<(), Problem> {
    let files = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut names = files.filter_map(|file| Some(file.file_name().to_str()?.strip_suffix(".yaml")?.to_owned()));
    match names.find(|name| dir.join(sidecar::folder(name)).is_dir() && !answers.clusters.contains_key(name)) {
        None => Ok(()),
        Some(name) => Err(Problem::usage(
            format!("{FILE}: `clusters` no longer has `{name}`"),
            format!(
                "name it there too. If it was never installed, or was ended with `quorate cluster remove`, delete {name}.yaml"
            ),
        )),
    }
}

/// Whether the folder was written from these answers.
pub(crate) fn is_current(dir: &Path, answers: &Answers) -> bool {
    fs::read_to_string(dir.join("kustomization.yaml")).is_ok_and(|text| text.ends_with(&written_from(answers)))
}

fn written_from(answers: &Answers) -> String {
    format!("# From the answers {}.\n", digest(&json!(answers).to_string()))
}

/// Writes the files of a tier's Secrets into `dir`, wherever it keeps them.
pub(super) fn write_secrets(dir: &Path, answers: &Answers) -> anyhow::Result<()> {
    fill(
        dir,
        &Answers {
            secrets: Custody::Folder,
            ..answers.clone()
        },
    )
}

/// Which Secret has which of these files.
pub(super) fn secrets(answers: &Answers) -> Vec<Generated> {
    Folder {
        dir: Path::new(""),
        answers,
    }
    .secrets()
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
            &format!("secrets/\nsidecar-*/{ROUTER}\nsidecar-*/{}\n", redis::PASSWORD),
        )?;
    }
    folder.supervisors()?;
    for cluster in answers.clusters.keys() {
        folder.database(cluster)?;
        folder.sidecar(cluster)?;
    }
    if let Some(redis) = &answers.redis {
        let (settings, mut objects) = (redis::settings(redis), redis::objects(answers, redis));
        started_with(&mut objects, &settings);
        folder.put("config/redis.conf", &settings)?;
        folder.objects("redis", &objects)?;
    }
    if let Some(config) = &answers.seaweedfs {
        folder.objects("seaweedfs", &seaweedfs::objects(answers, config))?;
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
        for name in supervisors::names() {
            let config = configs::supervisor(self.answers, &name);
            settings = self.config(format!("config/{name}.yaml"), &config)?;
        }
        let namespace = json!({
            "apiVersion": "v1", "kind": "Namespace",
            "metadata": {"name": self.answers.namespace, "labels": {
                PART_OF: "quorate", "pod-security.kubernetes.io/enforce": "restricted",
            }},
        });
        self.put(NAMESPACE, &format!("{NOTE}{}", yaml(&[namespace])?))?;
        let mut objects = supervisors::objects(self.answers);
        started_with(&mut objects, &settings);
        objects.push(routers::account());
        objects.extend(certificates::requests(self.answers));
        if self.answers.secrets == Custody::Cluster {
            let names = self.secrets().into_iter().map(|secret| secret.name);
            objects.extend(custodian::objects(self.answers, names.collect()));
        }
        self.objects("supervisors", &objects)
    }

    fn database(&self, cluster: &str) -> anyhow::Result<()> {
        let database = &self.answers.clusters[cluster];
        // The first node's are enough: they differ in names only, and one more node must not start the others anew.
        let mut settings = None;
        for (nth, node) in (0..).zip(databases::names(cluster, database)) {
            let config = configs::agent(self.answers, (cluster, database), (nth, &node));
            let text = self.config(format!("config/{node}.yaml"), &config)?;
            settings.get_or_insert(text);
        }
        let mut objects = databases::objects(self.answers, cluster, database);
        started_with(&mut objects, &settings.unwrap_or_default());
        if self.answers.routers > 0 {
            self.config(
                format!("config/{cluster}-router.yaml"),
                &configs::router(self.answers, cluster, false),
            )?;
            objects.extend(routers::objects(self.answers, cluster));
        }
        self.objects(cluster, &objects)
    }

    fn sidecar(&self, cluster: &str) -> anyhow::Result<()> {
        let dir = sidecar::folder(cluster);
        // What an earlier run has put there may be secret.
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
        let redis = self
            .answers
            .redis
            .as_ref()
            .map(|_| (redis::PASSWORD.to_owned(), redis::PASSWORD));
        let given = [(CA.to_owned(), CA), (format!("{cluster}/{ROUTER}"), ROUTER)];
        for (from, to) in given.into_iter().chain(redis) {
            let path = self.dir.join("secrets").join(&from);
            let text = fs::read_to_string(&path).with_context(|| format!("reading `{}`", path.display()))?;
            self.put(dir.join(to), &text)?;
        }
        Ok(())
    }

    /// The Secret of SeaweedFS's servers.
    fn of_seaweedfs(&self) -> Option<Generated> {
        self.answers.seaweedfs.as_ref()?;
        let files = [
            seaweedfs::STORE,
            seaweedfs::DATABASE,
            seaweedfs::IDENTITIES,
            seaweedfs::PASSWORD,
            seaweedfs::KEY,
        ];
        Some(Generated::new(
            "quorate-seaweedfs",
            files.map(|name| format!("secrets/{name}")),
        ))
    }

    /// The Secret of a cluster's sidecars: for those beside the filers, and to be shared.
    fn of_sidecars(&self, cluster: &str) -> Generated {
        let dir = sidecar::folder(cluster);
        let files = sidecar::files(self.answers).into_iter();
        Generated::new(
            routers::secret(cluster, true),
            files.map(|name| dir.join(name).display().to_string()),
        )
    }

    /// The Secrets that are installed with the folder. Their type names this folder's root, and Kubernetes lets nobody change a type: so
    /// another folder cannot replace the passwords of a tier that runs. The sidecars' have none, since applications bring them along too.
    fn installed_secrets(&self) -> anyhow::Result<Vec<Generated>> {
        if self.answers.secrets == Custody::Cluster {
            return Ok(Vec::new());
        }
        let root =
            fs::read_to_string(self.dir.join("secrets/pki").join(CA_CERT)).context("reading the root certificate")?;
        let of_sidecars = |name: &str| self.answers.clusters.keys().any(|it| routers::secret(it, true) == name);
        let mut secrets = self.secrets();
        for secret in secrets.iter_mut().filter(|secret| !of_sidecars(&secret.name)) {
            secret.seal = Some(format!("quorate.io/from-folder-{}", digest(&root)));
        }
        Ok(secrets)
    }

    /// The ConfigMaps.
    fn configs(&self) -> Vec<Generated> {
        let of = |names: Vec<String>| names.into_iter().map(|name| format!("config/{name}.yaml"));
        let mut configs = vec![Generated::new(
            "quorate-supervisors",
            of(supervisors::names().collect()),
        )];
        if self.answers.secrets == Custody::Cluster {
            configs.push(Generated::new(custodian::ANSWERS, [FILE.to_owned()]));
        }
        if self.answers.redis.is_some() {
            configs.push(Generated::new("quorate-redis", ["config/redis.conf".to_owned()]));
        }
        for (cluster, database) in &self.answers.clusters {
            let nodes = databases::names(cluster, database);
            configs.push(Generated::new(format!("quorate-{cluster}"), of(nodes)));
        }
        configs
    }

    /// The Secrets.
    fn secrets(&self) -> Vec<Generated> {
        let pair = |name: &str| {
            let files = ["crt", "key"].map(|end| format!("secrets/pki/{name}.{end}"));
            files.into_iter().filter(|_| self.answers.cert_manager.is_none())
        };
        let mut files: Vec<String> = supervisors::names().flat_map(|name| pair(&name)).collect();
        files.extend([ROUTERS_CERT, ROUTERS_KEY].map(|name| format!("secrets/pki/{name}")));
        files.extend(
            self.answers
                .renew_certificates
                .then(|| format!("secrets/{RENEWAL_KEY}")),
        );
        files.extend([CA, ADMIN_TOKEN, ADMIN_TOKENS].map(|name| format!("secrets/{name}")));
        let password = self
            .answers
            .redis
            .as_ref()
            .map(|_| format!("secrets/{}", redis::PASSWORD));
        files.extend(password.clone());
        let mut secrets = vec![Generated::new("quorate-supervisors", files)];
        if let Some(servers) = &self.answers.redis {
            let mut files: Vec<String> = redis::names(servers).iter().flat_map(|name| pair(name)).collect();
            files.extend([CA, redis::PASSWORD, redis::LOGIN].map(|name| format!("secrets/{name}")));
            secrets.push(Generated::new("quorate-redis", files));
        }
        secrets.extend(self.of_seaweedfs());
        secrets.extend(seaweedfs::certificate(self.answers).map(|name| {
            let files = [CA, seaweedfs::SECURITY].map(|name| format!("secrets/{name}"));
            Generated::new(seaweedfs::TLS_SECRET, pair(&name).chain(files))
        }));
        for (cluster, database) in &self.answers.clusters {
            let nodes = databases::names(cluster, database);
            let mut files: Vec<String> = nodes.iter().flat_map(|node| pair(node)).collect();
            files.extend(PASSWORDS.map(|account| format!("secrets/{cluster}/{account}")));
            files.push(format!("secrets/{CA}"));
            secrets.push(Generated::new(format!("quorate-{cluster}"), files));
            secrets.push(self.of_sidecars(cluster));
            if self.answers.routers > 0 {
                let mut files = vec![
                    format!("router.yaml=config/{cluster}-router.yaml"),
                    format!("secrets/{CA}"),
                    format!("secrets/{cluster}/{ROUTER}"),
                ];
                files.extend(password.clone());
                secrets.push(Generated::new(routers::secret(cluster, false), files));
            }
        }
        secrets
    }

    /// The files with objects that are no ConfigMaps and no Secrets.
    fn resources(&self) -> Vec<String> {
        let clusters = self.answers.clusters.keys().map(|cluster| format!("{cluster}.yaml"));
        let redis = self.answers.redis.as_ref().map(|_| "redis.yaml".to_owned());
        let seaweedfs = self.answers.seaweedfs.as_ref().map(|_| "seaweedfs.yaml".to_owned());
        ["supervisors.yaml".to_owned()]
            .into_iter()
            .chain(clusters)
            .chain(redis)
            .chain(seaweedfs)
            .collect()
    }

    fn kustomization(&self) -> anyhow::Result<()> {
        let mut resources = vec![NAMESPACE.to_owned()];
        resources.extend(self.resources());
        let kustomization = json!({
            "apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization",
            "namespace": self.answers.namespace,
            "resources": resources,
            "configMapGenerator": self.configs(),
            "secretGenerator": self.installed_secrets()?,
            // Certificates, tokens and router settings are taken up without a restart; a new name would force one.
            "generatorOptions": {"disableNameSuffixHash": true, "labels": labels("quorate")},
        });
        self.put(
            "kustomization.yaml",
            &format!("{NOTE}{}{}", yaml(&[kustomization])?, written_from(self.answers)),
        )
    }

    /// The same folder is a chart.
    fn chart(&self) -> anyhow::Result<()> {
        self.make("templates")?;
        self.config("Chart.yaml", &chart::description())?;
        self.put(".helmignore", chart::IGNORED)?;
        self.put("values.yaml", chart::VALUES)?;
        let objects = chart::objects(&self.answers.namespace, &self.resources());
        self.put("templates/objects.yaml", &objects)?;
        let generated = chart::generated(&self.configs(), &self.installed_secrets()?);
        self.put("templates/generated.yaml", &generated)
    }
}
