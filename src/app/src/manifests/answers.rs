//! The short file that says what is wanted.

mod check;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::files::{ADMIN_TOKEN, PASSWORDS};
use super::{redis, seaweedfs};
use crate::config::{check_password_file, read_answers};
use crate::output::Problem;

/// Name of the answer file in the folder.
pub(super) const FILE: &str = "quorate.yaml";
/// Share of a database pod's memory that is its buffer pool, in percent.
const POOL_PERCENT: u32 = 60;

/// What is wanted in Kubernetes. Everything has a default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Answers {
    /// The namespace of supervisors and databases.
    pub(crate) namespace: String,
    /// The image with the `quorate` program.
    pub(crate) image: String,
    /// The domain of the cluster's DNS names.
    pub(crate) cluster_domain: String,
    /// The databases by name. Pods and Services are named after them.
    pub(crate) clusters: BTreeMap<String, Database>,
    /// A Redis Cluster, which every router serves too. None unless set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) redis: Option<Redis>,
    /// A SeaweedFS, whose S3 every router serves too. None unless set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) seaweedfs: Option<Seaweedfs>,
    /// The disk of each supervisor.
    pub(crate) supervisor_disk: Disk,
    /// Routers behind the Services `NAME-rw` and `NAME-ro`, for applications without a sidecar. 0: none.
    pub(crate) routers: u32,
    /// Service accounts whose pods may have a router beside them: `NAMESPACE/NAME`, or `NAMESPACE/*`.
    pub(crate) applications: Vec<String>,
    /// Supervisors and agents get their certificates renewed automatically. This puts the root's key into the supervisors' Secret.
    pub(crate) renew_certificates: bool,
    /// Where passwords and keys are made and kept.
    pub(crate) secrets: Custody,
    /// Supervisors, agents and Redis servers get their certificates from cert-manager. From Quorate's own authority unless set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cert_manager: Option<CertManager>,
    /// How a router is put beside an application.
    pub(crate) sidecar: Sidecar,
}

/// Where passwords and keys are made and kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Custody {
    /// In the folder `secrets`. The root's key stays off the cluster.
    Folder,
    /// In the cluster, by a Job that also renews certificates. The folder holds nothing secret, and may go into Git.
    Cluster,
}

/// How a router is put beside an application.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Sidecar {
    /// As an init container that keeps running; from Kubernetes 1.29 on.
    Native,
    /// As the first container, for Kubernetes 1.28. Init containers and Jobs use the Services instead.
    Classic,
}

/// Who signs certificates in cert-manager.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CertManager {
    /// `Issuer/NAME` or `ClusterIssuer/NAME`. Whoever may use it can pose as a supervisor, so give the tier one of its own.
    pub(crate) issuer: String,
    /// The issuer's root certificate, as PEM.
    pub(crate) ca: String,
}

/// One MariaDB cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Database {
    /// MariaDB's official image, or one with the same programs.
    pub(crate) image: String,
    /// Database pods, each on a node of its own.
    pub(crate) nodes: u16,
    /// Memory of a pod in MiB; 60 % of it is the InnoDB buffer pool.
    pub(crate) memory_mib: u32,
    /// The disk of each pod.
    pub(crate) disk: Disk,
}

/// A Redis Cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Redis {
    /// Redis's official image, or Valkey's, or one with the same programs.
    pub(crate) image: String,
    /// Pods: half of them masters, the others their replicas.
    pub(crate) nodes: u16,
    /// Memory of a pod in MiB; 60 % of it is for keys.
    pub(crate) memory_mib: u32,
    /// What happens when a master and all its replicas are lost: `store` waits for their data, `cache` gives it up.
    pub(crate) policy: quorate_supervisor::config::RedisPolicy,
    /// What a server does that has no room for another key, in Redis's own words: `noeviction`, or for a cache `allkeys-lru`.
    pub(crate) maxmemory_policy: String,
    /// The disk of each pod.
    pub(crate) disk: Disk,
}

/// A SeaweedFS with three masters and two filers. The filers keep their names in the first of the databases.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Seaweedfs {
    /// SeaweedFS's official image, or one with the same program.
    pub(crate) image: String,
    /// Volume servers, each on a node of its own. With three, one may be lost and everything still gets two copies.
    pub(crate) volumes: u16,
    /// Size of a volume in MiB. A bucket begins with several, each of which has two copies.
    pub(crate) volume_mib: u32,
    /// Memory of a pod in MiB.
    pub(crate) memory_mib: u32,
    /// Buckets of which sidecars keep copies (up to 10 GiB on their node), so that models stay loaded while the store is away.
    pub(crate) cached_buckets: Vec<String>,
    /// Mutual TLS for all calls to and between its servers. Servers with it and without cannot reach each other: after a change delete all their pods at once.
    pub(crate) tls: bool,
    /// The same for the content of objects; needs `tls`, and the same restart. With it SeaweedFS cannot read ranges of objects that have server-side encryption.
    pub(crate) encrypt_content: bool,
    /// The disk of each volume server.
    pub(crate) disk: Disk,
}

/// A persistent volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Disk {
    /// Size, for example `100Gi`.
    pub(crate) size: String,
    /// Storage class; a local disk, never NFS. The cluster's default unless set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) storage_class: Option<String>,
}

impl Default for Answers {
    fn default() -> Self {
        Self {
            namespace: "quorate".to_owned(),
            image: format!("localhost/quorate:{}", env!("CARGO_PKG_VERSION")),
            cluster_domain: "cluster.local".to_owned(),
            clusters: BTreeMap::from([("mariadb".to_owned(), Database::default())]),
            redis: None,
            seaweedfs: None,
            renew_certificates: false,
            secrets: Custody::Folder,
            cert_manager: None,
            sidecar: Sidecar::Native,
            supervisor_disk: Disk::default(),
            routers: 2,
            applications: vec!["default/*".to_owned()],
        }
    }
}

impl Default for Database {
    fn default() -> Self {
        Self {
            image: "mariadb:10.11".to_owned(),
            nodes: 3,
            memory_mib: 4096,
            disk: Disk {
                size: "100Gi".to_owned(),
                storage_class: None,
            },
        }
    }
}

impl Default for Redis {
    fn default() -> Self {
        Self {
            image: "redis:7.2".to_owned(),
            policy: quorate_supervisor::config::RedisPolicy::Store,
            nodes: 6,
            memory_mib: 1024,
            maxmemory_policy: "noeviction".to_owned(),
            disk: Disk {
                size: "10Gi".to_owned(),
                storage_class: None,
            },
        }
    }
}

impl Default for Seaweedfs {
    fn default() -> Self {
        Self {
            image: "chrislusf/seaweedfs:4.18".to_owned(),
            volumes: 3,
            volume_mib: 1024,
            cached_buckets: Vec::new(),
            tls: true,
            encrypt_content: false,
            memory_mib: 1024,
            disk: Disk {
                size: "500Gi".to_owned(),
                storage_class: None,
            },
        }
    }
}

impl Default for Disk {
    fn default() -> Self {
        Self {
            size: "2Gi".to_owned(),
            storage_class: None,
        }
    }
}

impl Database {
    /// `innodb_buffer_pool_size` in MiB.
    pub(super) const fn buffer_pool_mib(&self) -> u32 {
        self.memory_mib.saturating_mul(POOL_PERCENT) / 100
    }
}

impl Answers {
    /// Every image that the pods run.
    pub(crate) fn images(&self) -> BTreeSet<&str> {
        let databases = self.clusters.values().map(|database| database.image.as_str());
        let others = [
            self.redis.as_ref().map(|redis| redis.image.as_str()),
            self.seaweedfs.as_ref().map(|seaweedfs| seaweedfs.image.as_str()),
        ];
        databases
            .chain(others.into_iter().flatten())
            .chain([self.image.as_str()])
            .collect()
    }

    /// The cluster that is meant. It may be left out while there is one.
    pub(crate) fn cluster(&self, wanted: Option<&str>) -> Result<&str, Problem> {
        let names: Vec<&str> = self.clusters.keys().map(String::as_str).collect();
        let meant = names
            .iter()
            .find(|name| wanted.map_or(names.len() == 1, |wanted| wanted == **name));
        meant.copied().ok_or_else(|| {
            Problem::usage(
                "which cluster is meant is not clear",
                format!("use --cluster with one of: {}", names.join(", ")),
            )
        })
    }
}

/// The answers in the folder; the usual ones if there are none.
pub(crate) fn answers(dir: &Path) -> anyhow::Result<Answers> {
    read(dir).map(|(answers, _)| answers)
}

/// Likely mistakes in the folder's `quorate.yaml` and password files.
pub(crate) fn warnings(dir: &Path) -> anyhow::Result<Vec<String>> {
    let (answers, mut warnings) = read(dir)?;
    let files = answers
        .clusters
        .keys()
        .flat_map(|cluster| PASSWORDS.map(|account| format!("{cluster}/{account}")));
    let files = files.chain([redis::PASSWORD, seaweedfs::PASSWORD, seaweedfs::KEY, ADMIN_TOKEN].map(str::to_owned));
    let files = files
        .map(|name| dir.join("secrets").join(name))
        .filter(|path| path.exists());
    warnings.extend(files.filter_map(|path| check_password_file(&path).err()));
    Ok(warnings)
}

fn read(dir: &Path) -> anyhow::Result<(Answers, Vec<String>)> {
    let path = dir.join(FILE);
    if !path.exists() {
        return Ok((Answers::default(), Vec::new()));
    }
    let parsed = read_answers::<Answers>(&path)?;
    // Kubernetes accepts no name with such characters.
    if let Some(mistake) = parsed.pasted_values().first() {
        return Err(Problem::usage(format!("{FILE}: {mistake}"), "").into());
    }
    let bare_keys = parsed.ignored_keys();
    let (mut answers, mut warnings) = (parsed.value, Vec::new());
    for key in bare_keys {
        match key.as_str() {
            "redis" => answers.redis = Some(Redis::default()),
            "seaweedfs" => answers.seaweedfs = Some(Seaweedfs::default()),
            _ => {
                warnings.push(format!(
                    "{FILE}: {key} has no value and is ignored. Set it, or remove the line"
                ));
                continue;
            }
        }
        warnings.push(format!(
            "{FILE}: `{key}:` without a value installs it with the defaults. Write `{key}: {{}}` to confirm, or remove the line"
        ));
    }
    answers.check()?;
    Ok((answers, warnings))
}

/// The answers in a folder that must have some: a mistyped path is not the usual tier.
pub(crate) fn written(dir: &Path) -> anyhow::Result<Answers> {
    if !dir.join(FILE).exists() {
        let why = format!("there is no {FILE} in `{}`", dir.display());
        return Err(Problem::usage(why, "name the folder that `quorate manifests` has written").into());
    }
    answers(dir)
}
