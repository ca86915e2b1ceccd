//! The settings of Redis and SeaweedFS clusters.
//!
//! A cluster with its engine's default name keeps the object and file names that it had before a tier could have several.

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use quorate_router::{Durability, KeylessScripts};
use quorate_supervisor::config::{RedisPolicy, RepairConfig};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Disk;
use super::image;
use super::placement::Placement;

/// A Redis Cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Redis {
    /// The name of the cluster, its pods and its Service. Changing it creates another, empty cluster.
    pub(crate) name: String,
    /// Its port in sidecars; the cache listener has the next one. Each cluster needs its own.
    pub(crate) port: u16,
    /// `replicated`: routers acknowledge a write only once a replica has it.
    pub(crate) durability: Durability,
    /// What routers do with a script that declares no keys. Unless set: `guard` for a new cluster, and else what
    /// `quorate.lock` records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) keyless_scripts: Option<KeylessScripts>,
    /// Whether routers and sidecars get a user that can read no key, instead of the password of `default`. Unless set: true
    /// for a new cluster, and else what `quorate.lock` records. Enable it only once all servers run release 0.4.0 or later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) router_user: Option<bool>,
    /// `automatic`, or `manual`: supervisors and agents then only report faults.
    pub(crate) repair: RepairConfig,
    /// Redis's official image, or Valkey's, or one with the same programs.
    pub(crate) image: String,
    /// Pods: the masters and their replicas.
    pub(crate) nodes: u16,
    /// Replicas per master of a new cluster: 1 unless set, or 2, with which `replicated` writes continue while a node is down.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) replicas: Option<u16>,
    /// Memory of a pod in MiB; 60 % of it is for keys.
    pub(crate) memory_mib: u32,
    /// What happens when a master and all its replicas are lost: `store` waits for their data, `cache` gives it up.
    pub(crate) policy: RedisPolicy,
    /// Redis's `maxmemory-policy`, which applies when a server is full: `noeviction`, or `allkeys-lru` for a cache.
    pub(crate) maxmemory_policy: String,
    /// The disk of each pod. Unless set, a new cluster gets four times the memory for keys, and at least 10Gi.
    pub(crate) disk: Disk,
    /// Whether to load the modules that the image bundles, as the entrypoint of `redis:8` does.
    #[serde(skip_serializing_if = "Clone::clone")]
    pub(crate) modules: bool,
    /// Node selector, tolerations and resources of the pods.
    #[serde(skip_serializing_if = "Placement::is_empty")]
    pub(crate) pod: Placement,
    /// Directives of `redis.conf`, such as `appendfsync: always`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) settings: BTreeMap<String, String>,
}

/// A SeaweedFS cluster with three masters and two filers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Seaweedfs {
    /// The name of the cluster and the prefix of its pods. Changing it creates another, empty cluster.
    pub(crate) name: String,
    /// Its S3 port in sidecars. Each cluster needs its own.
    pub(crate) port: u16,
    /// The MariaDB cluster that stores the filers' metadata; the first in alphabetical order unless set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) database: Option<String>,
    /// Instead of `database`: your own Secret, whose key `filer.toml` configures a shared store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) store_secret: Option<String>,
    /// Whether the default storage policy is enabled. Unless set: true for a new cluster, and else what `quorate.lock` records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) default_policy: Option<bool>,
    /// What the lock file records for `default_policy`. It is not part of the digest of the settings.
    #[serde(skip)]
    pub(crate) locked_default_policy: Option<bool>,
    /// `automatic`, or `manual`: supervisors and agents then only report faults.
    pub(crate) repair: RepairConfig,
    /// SeaweedFS's official image, or one with the same program.
    pub(crate) image: String,
    /// Volume servers, each on a separate node. With three, new data still gets two copies while one is lost.
    pub(crate) volumes: u16,
    /// Whether `-dir` is the root of the disk, as in a cluster that release 0.3.0 or older has generated. It stays so for
    /// the sake of a rollback. The agent finds existing volumes either way.
    #[serde(skip)]
    pub(crate) has_volumes_in_root: bool,
    /// Size of a volume in MiB. A bucket begins with several, each of which has two copies.
    pub(crate) volume_mib: u32,
    /// Memory of a pod in MiB.
    pub(crate) memory_mib: u32,
    /// Buckets that sidecars cache on their node, so that models stay loaded while the store is unavailable.
    pub(crate) cached_buckets: Vec<String>,
    /// The size of each sidecar's cache in GiB; 10 unless set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cache_gib: Option<NonZeroU16>,
    /// Mutual TLS for all calls to and between its servers. Servers with different settings cannot reach each other, so
    /// after a change delete all their pods at once.
    pub(crate) tls: bool,
    /// Also uses TLS for the content of objects. Requires `tls`, and the same restart. With it, SeaweedFS cannot read
    /// ranges of objects that have server-side encryption.
    pub(crate) encrypt_content: bool,
    /// Whether routers refuse uploads with server-side encryption. Set it together with `encrypt_content`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) refuse_sse: bool,
    /// Sync volumes at this interval instead of at every write. Uploads are faster, and a power cut loses the latest ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fsync_interval_s: Option<u32>,
    /// The disk of each volume server.
    pub(crate) disk: Disk,
    /// Node selector, tolerations and resources of the pods.
    #[serde(skip_serializing_if = "Placement::is_empty")]
    pub(crate) pod: Placement,
    /// Replaces `pod` for the masters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) master_pod: Option<Placement>,
    /// Replaces `pod` for the filers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) filer_pod: Option<Placement>,
    /// Flags of `weed master`, `volume` and `filer`, such as `volume: {compactionMBps: 50}`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) settings: BTreeMap<String, BTreeMap<String, String>>,
}

impl Default for Redis {
    fn default() -> Self {
        Self {
            name: Self::NAME.to_owned(),
            port: Self::PORT,
            durability: Durability::default(),
            keyless_scripts: None,
            router_user: None,
            repair: RepairConfig::Automatic,
            image: "redis:7.2".to_owned(),
            policy: RedisPolicy::Store,
            nodes: 6,
            replicas: None,
            modules: true,
            pod: Placement::default(),
            settings: BTreeMap::new(),
            memory_mib: 1024,
            maxmemory_policy: "noeviction".to_owned(),
            disk: Disk::default(),
        }
    }
}

impl Default for Seaweedfs {
    fn default() -> Self {
        Self {
            name: Self::NAME.to_owned(),
            port: Self::PORT,
            database: None,
            store_secret: None,
            default_policy: None,
            locked_default_policy: None,
            repair: RepairConfig::Automatic,
            image: "chrislusf/seaweedfs:4.18".to_owned(),
            volumes: 3,
            pod: Placement::default(),
            master_pod: None,
            filer_pod: None,
            settings: BTreeMap::new(),
            has_volumes_in_root: false,
            volume_mib: 1024,
            cached_buckets: Vec::new(),
            cache_gib: None,
            tls: true,
            encrypt_content: false,
            refuse_sse: false,
            fsync_interval_s: None,
            memory_mib: 1024,
            disk: Disk {
                size: "500Gi".to_owned(),
                storage_class: None,
            },
        }
    }
}

impl Redis {
    const NAME: &str = "redis";
    pub(crate) const PORT: u16 = 6379;

    pub(crate) fn has_default_name(&self) -> bool {
        self.name == Self::NAME
    }

    pub(super) fn image_warning(&self) -> Option<String> {
        (image::program(&self.image) == "redis" && image::version(&self.image) == Some((7, 0))).then(|| {
            format!(
                "Redis cluster `{}`: in {}, any client with a password can run code (CVE-2025-49844). Use the latest 7.2, or later",
                self.name, self.image
            )
        })
    }

    /// The memory for keys. The rest is for replicas' buffers and for copy-on-write.
    pub(crate) const fn maxmemory_mib(&self) -> u32 {
        self.memory_mib.saturating_mul(60) / 100
    }

    /// Whether a full server evicts keys that have no TTL.
    pub(crate) fn evicts(&self) -> bool {
        self.maxmemory_policy.starts_with("allkeys-")
    }

    /// The port of the routers' cache listener.
    pub(crate) const fn cache_port(&self) -> u16 {
        self.port.saturating_add(1)
    }

    /// The path of one of its secret files, from the tier's folder.
    pub(crate) fn secret_file(&self, file: &str) -> String {
        secret_file(&self.name, Self::NAME, file)
    }

    pub(crate) fn has_router_user(&self) -> bool {
        self.router_user == Some(true)
    }

    /// The key of the routers' password in their Secrets.
    pub(crate) fn router_password_key(&self) -> String {
        let prefix = if self.has_router_user() { "router." } else { "" };
        format!("{prefix}{}", self.password_key())
    }

    /// The key of its password in the Secrets of supervisors and routers.
    pub(crate) fn password_key(&self) -> String {
        if self.has_default_name() {
            self.name.clone()
        } else {
            format!("redis-{}", self.name)
        }
    }
}

impl Seaweedfs {
    const NAME: &str = "seaweedfs";
    pub(crate) const PORT: u16 = 8333;
    /// The oldest version that the manifests are tested with.
    const TESTED: (u32, u32) = (4, 18);

    /// The name of its Service.
    pub(crate) fn service(&self) -> &str {
        if self.has_default_name() { "s3" } else { &self.name }
    }

    pub(crate) fn has_default_policy(&self) -> bool {
        self.default_policy.or(self.locked_default_policy).unwrap_or(true)
    }

    /// Explains why an old image does not start. It is only a warning, because a private image may be numbered differently.
    pub(super) fn image_warning(&self) -> Option<String> {
        let version = image::version(&self.image)?;
        let verdict = if version.0 < 4 {
            "will not start"
        } else {
            "may not start"
        };
        (version < Self::TESTED).then(|| {
            format!(
                "SeaweedFS cluster `{}`: image {} {verdict}. The pods pass -telemetry and -s3.port.iceberg, and `weed` exits on \
                 a flag that its version lacks. Use 4.18 or later; docs/seaweedfs.md describes the upgrade",
                self.name, self.image
            )
        })
    }

    pub(crate) fn has_default_name(&self) -> bool {
        self.name == Self::NAME
    }

    /// The path of one of its secret files, from the tier's folder.
    pub(crate) fn secret_file(&self, file: &str) -> String {
        secret_file(&self.name, Self::NAME, file)
    }
}

fn secret_file(name: &str, default: &str, file: &str) -> String {
    if name == default {
        format!("secrets/{file}")
    } else {
        format!("secrets/{name}/{file}")
    }
}

impl Redis {
    /// The number of nodes in a shard: a master and its replicas.
    pub(crate) fn shard_size(&self) -> u16 {
        self.replicas.unwrap_or(1).saturating_add(1)
    }
}
