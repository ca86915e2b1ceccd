//! The short file that says what is wanted.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::Path;

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::config::read_answers;
use crate::output::Problem;

/// Name of the answer file in the folder.
pub(super) const FILE: &str = "quorate.yaml";
/// Servers need room beside the buffer pool: connections, the copy of a rebuild, the agent.
const MEMORY_MIN_MIB: u32 = 384;
/// Share of a database pod's memory that is its buffer pool, in percent.
const POOL_PERCENT: u32 = 60;

/// Names of other files and objects, which a cluster's would overwrite.
const TAKEN: [&str; 13] = [
    "answers",
    "kustomization",
    "namespace",
    "pki",
    "quorate",
    "redis",
    "root",
    "s3",
    "seaweedfs",
    "supervisor",
    "supervisors",
    "token",
    "values",
];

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

    /// Checks what the types cannot say.
    pub(super) fn check(&self) -> Result<(), Problem> {
        self.check_together()?;
        self.check_disks()?;
        let label = |text: &str| {
            let letters = text.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'));
            letters && text.starts_with(|first: char| first.is_ascii_lowercase()) && text.len() <= 40
        };
        if self.clusters.is_empty() {
            return wrong("clusters is empty", "name at least one, for example `mariadb: {}`");
        }
        for name in self.clusters.keys().chain([&self.namespace]) {
            if !label(name) || (self.clusters.contains_key(name) && TAKEN.contains(&name.as_str())) {
                return wrong(
                    format!("`{name}` is no usable name"),
                    &format!("use up to 40 of a-z, 0-9 and hyphens, and none of {}", TAKEN.join(", ")),
                );
            }
        }
        for (name, database) in &self.clusters {
            if !(1..=9).contains(&database.nodes) {
                return wrong(
                    format!("clusters.{name}.nodes is {}", database.nodes),
                    "use 1 to 9; 3 is usual",
                );
            }
            if database.memory_mib < MEMORY_MIN_MIB {
                return wrong(
                    format!("clusters.{name}.memory_mib is {}", database.memory_mib),
                    "use at least 384, or the server cannot start",
                );
            }
        }
        if let Some(redis) = &self.redis {
            if !(6..=90).contains(&redis.nodes) || !redis.nodes.is_multiple_of(2) {
                return wrong(
                    format!("redis.nodes is {}", redis.nodes),
                    "use an even number of 6 or more: three masters can replace one that is lost",
                );
            }
            let word = |byte: u8| byte.is_ascii_lowercase() || byte == b'-';
            if !redis.maxmemory_policy.bytes().all(word) || redis.maxmemory_policy.is_empty() {
                return wrong(
                    format!("redis.maxmemory_policy is `{}`", redis.maxmemory_policy),
                    "use one of Redis's own, for example `noeviction` or `allkeys-lru`",
                );
            }
        }
        if let Some(seaweedfs) = &self.seaweedfs
            && !(3..=100).contains(&seaweedfs.volumes)
        {
            return wrong(
                format!("seaweedfs.volumes is {}", seaweedfs.volumes),
                "use 3 or more: with two nothing can be written once one is lost",
            );
        }
        match self.applications.iter().find(|it| !it.contains('/')) {
            Some(bad) => wrong(
                format!("applications has `{bad}`"),
                "write NAMESPACE/SERVICE_ACCOUNT, or NAMESPACE/* for all of a namespace",
            ),
            None => Ok(()),
        }
    }

    fn check_disks(&self) -> Result<(), Problem> {
        let mut disks = vec![&self.supervisor_disk];
        disks.extend(self.clusters.values().map(|it| &it.disk));
        disks.extend(self.redis.iter().map(|it| &it.disk));
        disks.extend(self.seaweedfs.iter().map(|it| &it.disk));
        let number = |size: &str| {
            size.trim_end_matches('i')
                .strip_suffix(['M', 'G', 'T', 'P'])?
                .parse::<f64>()
                .ok()
        };
        match disks
            .into_iter()
            .find(|disk| !number(&disk.size).is_some_and(|it| it > 0.0))
        {
            Some(disk) => wrong(
                format!("a disk's size is `{}`", disk.size),
                "write it as Kubernetes does: 500Mi, 200Gi, 2Ti",
            ),
            None => Ok(()),
        }
    }

    /// Checks answers that depend on each other.
    fn check_together(&self) -> Result<(), Problem> {
        if self.sidecar == Sidecar::Classic && self.seaweedfs.is_some() && self.routers == 0 {
            return wrong(
                "routers is 0",
                "use 1 or more: with classic sidecars SeaweedFS prepares its database through them",
            );
        }
        let Some(CertManager { issuer, ca }) = &self.cert_manager else {
            return Ok(());
        };
        if self.renew_certificates {
            return wrong(
                "renew_certificates is set beside cert_manager",
                "leave it out: cert-manager renews them",
            );
        }
        if !matches!(issuer.split_once('/'), Some(("Issuer" | "ClusterIssuer", name)) if !name.is_empty()) {
            return wrong(
                format!("cert_manager.issuer is `{issuer}`"),
                "write Issuer/NAME or ClusterIssuer/NAME",
            );
        }
        if ca.contains("PRIVATE KEY") || CertificateDer::from_pem_slice(ca.as_bytes()).is_err() {
            return wrong(
                "cert_manager.ca is not a certificate",
                "write `ca: |` and below it the issuer's root as PEM, without its key",
            );
        }
        Ok(())
    }
}

fn wrong(field: impl Display, remedy: &str) -> Result<(), Problem> {
    Err(Problem::usage(format!("{FILE}: {field}"), remedy))
}

/// The answers in the folder; the usual ones if there are none.
pub(crate) fn answers(dir: &Path) -> anyhow::Result<Answers> {
    let path = dir.join(FILE);
    let answers: Answers = if path.exists() {
        read_answers(&path)?
    } else {
        Answers::default()
    };
    answers.check()?;
    Ok(answers)
}

/// The answers in a folder that must have some: a mistyped path is not the usual tier.
pub(crate) fn written(dir: &Path) -> anyhow::Result<Answers> {
    if !dir.join(FILE).exists() {
        let why = format!("there is no {FILE} in `{}`", dir.display());
        return Err(Problem::usage(why, "name the folder that `quorate manifests` has written").into());
    }
    answers(dir)
}
