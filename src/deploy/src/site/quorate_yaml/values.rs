//! The top level of `quorate.yaml`, and its MariaDB clusters.

use std::collections::{BTreeMap, BTreeSet};

use quorate_output::Problem;
use quorate_router::OneOrMany;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::FILE;
use super::backup::Backup;
use super::disk::{self, Disk};
use super::engines::{Redis, Seaweedfs};
use super::placement::{Placement, Resources};
use super::platform::Platform;

/// The default of `tier`.
const TIER: &str = "main";
/// Share of a database pod's memory that is its buffer pool, in percent.
const POOL_PERCENT: u32 = 60;

/// The settings of a Kubernetes deployment. Every field has a default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Values {
    /// The namespace of supervisors and databases.
    pub namespace: String,
    /// The image with the `quorate` program.
    pub(crate) image: String,
    /// The domain of the cluster's DNS names.
    pub(crate) cluster_domain: String,
    /// The MariaDB clusters by name; `{}` for none. Pods and Services are named after them.
    pub clusters: BTreeMap<String, Database>,
    /// The name of the routers and sidecars that serve Redis and S3 without MariaDB. Unless set: `main` if `clusters` is empty, else none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) tier: Option<String>,
    /// One Redis Cluster or a list of them. Every router serves them all.
    #[serde(skip_serializing_if = "OneOrMany::is_empty")]
    pub(crate) redis: OneOrMany<Redis>,
    /// One SeaweedFS cluster or a list of them. Every router serves their S3.
    #[serde(skip_serializing_if = "OneOrMany::is_empty")]
    pub(crate) seaweedfs: OneOrMany<Seaweedfs>,
    /// Backups of all clusters; none unless set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) backup: Option<Backup>,
    /// Triton, the model registry and optional site components; none unless set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub platform: Option<Platform>,
    /// The applications' accounts, by name. Each gets the Secret `quorate-account-NAME`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) accounts: crate::site::accounts::Declarations,
    /// Whether the site has or had accounts, from the lock file.
    #[serde(skip)]
    pub(crate) has_accounts: bool,
    /// Who is told about failures; nobody unless set. The keys of the Secret `quorate-notify`, which you create, are
    /// files in `/etc/quorate-notify`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) notify: Option<quorate_supervisor::config::NotifyConfig>,
    /// The disk of each supervisor.
    pub(crate) supervisor_disk: Disk,
    /// Node selector, tolerations and resources of the supervisors.
    #[serde(skip_serializing_if = "Placement::is_empty")]
    pub(crate) supervisor_pod: Placement,
    /// Node selector, tolerations and resources of the routers behind Services.
    #[serde(skip_serializing_if = "Placement::is_empty")]
    pub(crate) router_pod: Placement,
    /// Requests and limits of sidecars.
    #[serde(skip_serializing_if = "Resources::is_empty")]
    pub(crate) sidecar_resources: Resources,
    /// Routers behind the Services `NAME-rw` and `NAME-ro`, for applications without a sidecar. 0: none. With `node_local`,
    /// any other number means one on each node.
    pub(crate) routers: u32,
    /// Whether those routers and the `coredns` add-on run on every node and serve only that node, so that the loss of a
    /// machine breaks no connection of another. Unless set: true for a new site without `router_pod.node_selector`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) node_local: Option<bool>,
    /// Whether routers and sidecars offer MySQL clients TLS with a self-signed certificate. False unless set; a generated file sets it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) self_signed_tls: bool,
    /// Whether the kustomize component sets Istio's `excludeOutboundPorts` annotation, replacing a pod's own. False unless set; a
    /// generated file sets it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) istio_annotation: bool,
    /// Service accounts whose pods may have a router sidecar: `NAMESPACE/NAME`, or `NAMESPACE/*`.
    pub applications: Vec<String>,
    /// Whether the certificates of supervisors and agents are renewed automatically. This puts the root CA's key into
    /// the supervisors' Secret.
    pub(crate) renew_certificates: bool,
    /// Where passwords and keys are generated and stored.
    pub secrets: SecretStorage,
    /// Issues the certificates of supervisors, agents and Redis servers with cert-manager. Unless set, Quorate's own CA
    /// issues them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cert_manager: Option<CertManager>,
    /// How the router sidecar is added to an application's pod.
    pub(crate) sidecar: Sidecar,
}

/// Where passwords and keys are generated and stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SecretStorage {
    /// In the folder `secrets`. The root CA's key stays off the cluster.
    Folder,
    /// In the cluster, by a Job that also renews certificates. The folder contains no secrets and can be committed to
    /// Git.
    Cluster,
}

/// How the router sidecar is added to an application's pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Sidecar {
    /// As an init container that keeps running; from Kubernetes 1.29 on.
    Native,
    /// As the first container, for Kubernetes 1.28. Init containers and Jobs use the Services instead.
    Classic,
}

/// The cert-manager issuer that signs the tier's certificates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CertManager {
    /// `Issuer/NAME` or `ClusterIssuer/NAME`. Any user of this issuer can impersonate a supervisor, so give the tier a
    /// dedicated one.
    pub(crate) issuer: String,
    /// The issuer's root certificate, as PEM.
    pub(crate) ca: String,
}

/// One MariaDB cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Database {
    /// MariaDB's official image, or one with the same programs.
    pub(crate) image: String,
    /// Database pods, each on a node of its own.
    pub(crate) nodes: u16,
    /// Memory of a pod in MiB; 60 % of it is the InnoDB buffer pool.
    pub(crate) memory_mib: u32,
    /// The disk of each pod.
    pub(crate) disk: Disk,
    /// Node selector, tolerations and resources of the pods.
    #[serde(skip_serializing_if = "Placement::is_empty")]
    pub(crate) pod: Placement,
    /// Server options, such as `max_connections: 1000`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) settings: BTreeMap<String, String>,
}

impl Default for Values {
    fn default() -> Self {
        Self {
            namespace: "quorate".to_owned(),
            image: format!("localhost/quorate:{}", env!("CARGO_PKG_VERSION")),
            cluster_domain: "cluster.local".to_owned(),
            clusters: BTreeMap::from([("mariadb".to_owned(), Database::default())]),
            tier: None,
            redis: OneOrMany::default(),
            seaweedfs: OneOrMany::default(),
            backup: None,
            platform: None,
            accounts: BTreeMap::new(),
            has_accounts: false,
            notify: None,
            renew_certificates: false,
            secrets: SecretStorage::Folder,
            cert_manager: None,
            sidecar: Sidecar::Native,
            supervisor_disk: Disk {
                size: disk::SMALL.to_owned(),
                storage_class: None,
            },
            supervisor_pod: Placement::default(),
            router_pod: Placement::default(),
            sidecar_resources: Resources::default(),
            routers: 2,
            node_local: None,
            self_signed_tls: true,
            istio_annotation: true,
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
            pod: Placement::default(),
            settings: BTreeMap::new(),
            disk: Disk {
                size: "100Gi".to_owned(),
                storage_class: None,
            },
        }
    }
}

impl Database {
    /// `innodb_buffer_pool_size` in MiB.
    pub(crate) const fn buffer_pool_mib(&self) -> u32 {
        self.memory_mib.saturating_mul(POOL_PERCENT) / 100
    }
}

impl Values {
    /// Every image that the pods run.
    pub fn images(&self) -> BTreeSet<&str> {
        let databases = self.clusters.values().map(|database| database.image.as_str());
        databases
            .chain(self.redis.iter().map(|it| it.image.as_str()))
            .chain(self.seaweedfs.iter().map(|it| it.image.as_str()))
            .chain(self.platform.iter().flat_map(Platform::images))
            .chain([self.image.as_str()])
            .collect()
    }

    pub(crate) fn is_node_local(&self) -> bool {
        self.node_local == Some(true)
    }

    /// The name of the routers without MariaDB, if there are any.
    pub(crate) fn tier(&self) -> Option<&str> {
        self.tier
            .as_deref()
            .or_else(|| self.clusters.is_empty().then_some(TIER))
    }

    /// The ids under which routers link to the supervisors. Each has its own routers and sidecar component.
    pub(crate) fn router_groups(&self) -> impl Iterator<Item = &str> {
        self.tier().into_iter().chain(self.clusters.keys().map(String::as_str))
    }

    /// The MariaDB cluster with the metadata of `store`, unless that is kept elsewhere.
    pub(crate) fn filer_database<'a>(&'a self, store: &'a Seaweedfs) -> Option<&'a str> {
        let name = store.database.as_ref().or_else(|| self.clusters.keys().next());
        name.filter(|_| store.store_secret.is_none()).map(String::as_str)
    }

    /// Resolves `--cluster` to a router group. `wanted` may be `None` if there is only one group.
    pub fn cluster(&self, wanted: Option<&str>) -> Result<&str, Problem> {
        let names: Vec<&str> = self.router_groups().collect();
        let selected = names
            .iter()
            .find(|name| wanted.map_or(names.len() == 1, |wanted| wanted == **name));
        selected.copied().ok_or_else(|| {
            Problem::usage(
                wanted.map_or_else(
                    || format!("{FILE} has several kinds of sidecar"),
                    |name| format!("{FILE} has no MariaDB cluster or tier `{name}`"),
                ),
                format!("use --cluster with one of: {}", names.join(", ")),
            )
        })
    }
}
