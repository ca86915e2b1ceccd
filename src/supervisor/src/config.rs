//! A supervisor's configuration file.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_api::pki::{PkiError, Renewer};
use quorate_api::tls::TlsFiles;
use quorate_model::mariadb::{ClusterSpec, NodeSpec};
use quorate_model::{NodeId, SupervisorId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

mod backup;
mod check;
mod kubernetes;
mod notify;
mod policy;
mod redis;
mod seaweedfs;

pub use backup::BackupConfig;
pub use check::ConfigError;
pub use kubernetes::{KubernetesConfig, RouterCertificatesConfig};
pub(crate) use notify::parse_url;
pub use notify::{NotifyConfig, SmtpConfig, SmtpTls, WebhookConfig};
pub use policy::{EmptyAckSetConfig, PolicyConfig, ReadFenceConfig};
pub use redis::{RedisConfig, RedisGrace, RedisPolicy, RepairConfig};
pub use seaweedfs::{SeaweedfsConfig, SeaweedfsTls};

/// Settings of `quorate supervise`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// This supervisor's id; one of `peers`, and the name in its certificate.
    pub id: String,
    /// The deployment's id in the certificates and configurations of routers and of Redis and SeaweedFS agents. Required if there is no
    /// MariaDB cluster; otherwise the id of any MariaDB cluster serves too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tier: Option<String>,
    /// The MariaDB clusters, by name. A change takes effect once the leader and a majority of the supervisors have it.
    /// A cluster that is deleted here stays supervised until `quorate cluster remove`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub clusters: BTreeMap<String, ClusterConfig>,
    /// Deprecated: a single cluster, in place of `clusters`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("deprecated" = true))]
    pub cluster: Option<SingleClusterConfig>,
    /// Supervised Redis Clusters, by name. All supervisors should have the same ones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub redis: BTreeMap<String, RedisConfig>,
    /// Supervised SeaweedFS clusters, by name. All supervisors should have the same ones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub seaweedfs: BTreeMap<String, SeaweedfsConfig>,
    /// The schedule and retention of backups; `{}` uses the defaults. They also need a worker: `quorate backup serve`.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "backup::section"
    )]
    pub backup: Option<BackupConfig>,
    /// Who is told about failures; nobody unless set. All supervisors should have the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notify: Option<NotifyConfig>,
    /// All supervisors, this one included.
    pub peers: Vec<PeerConfig>,
    /// The listen addresses.
    pub listen: ListenConfig,
    /// Directory of the Raft log and snapshots.
    pub data_dir: PathBuf,
    /// Certificates.
    pub tls: TlsFiles,
    /// Renew the certificates of supervisors, agents and routers automatically. Unless set, `quorate pki renew` does it by hand.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renewal: Option<RenewalConfig>,
    /// JSON file with the REST API's tokens: a list of `{name, role, sha256}`.
    pub tokens_file: PathBuf,
    /// Raft timing, which determines how quickly the loss of the leader is detected.
    #[serde(default)]
    pub raft_profile: RaftProfile,
    /// The rollback window: how long, in seconds, all supervisors must have run a new version before they write a log
    /// format that older versions cannot read. Until then, each can be downgraded.
    #[serde(default = "default_rollback_window")]
    pub upgrade_patience_s: u64,
    /// For supervisors in pods: certificates for routers in other pods, role labels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<KubernetesConfig>,
}

/// Default of [`Config::upgrade_patience_s`].
pub const ROLLBACK_WINDOW_S: u64 = 600;

const fn default_rollback_window() -> u64 {
    ROLLBACK_WINDOW_S
}

/// Automatic renewal of certificates, after two thirds of their lifetime.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RenewalConfig {
    /// PEM file with the private key of a CA in `tls.ca`. Read access to it allows issuing any certificate.
    pub ca_key: PathBuf,
}

impl Config {
    /// Loads the certificate renewer, if renewal is configured.
    ///
    /// # Errors
    /// If the key cannot be read, or belongs to no CA in `tls.ca`.
    pub fn renewer(&self) -> Result<Option<Renewer>, PkiError> {
        let load = |renewal: &RenewalConfig| Renewer::load(&self.tls.ca, &renewal.ca_key);
        self.renewal.as_ref().map(load).transpose()
    }
}

/// One supervised cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClusterConfig {
    /// The cluster's engine.
    #[serde(default)]
    pub engine: Engine,
    /// The cluster's id in the certificates and configurations of its agents and routers; unless set, its name. It never changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The MariaDB nodes by id.
    pub nodes: BTreeMap<String, NodeConfig>,
    /// The routers that may connect; by default, every router with a certificate for this cluster. Agents have the same
    /// setting, `door.routers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routers: Option<BTreeSet<String>>,
    /// Failover policy.
    #[serde(default)]
    pub policy: PolicyConfig,
}

/// The deprecated `cluster` section. It declares the same as an entry of `clusters` whose key is `name`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SingleClusterConfig {
    /// The cluster's id in the certificates and configurations of its agents and routers.
    pub id: String,
    /// Its display name; any text.
    pub name: String,
    /// The MariaDB nodes by id.
    pub nodes: BTreeMap<String, NodeConfig>,
    /// Failover policy.
    #[serde(default)]
    pub policy: PolicyConfig,
}

impl From<&SingleClusterConfig> for ClusterConfig {
    fn from(single: &SingleClusterConfig) -> Self {
        Self {
            engine: Engine::Mariadb,
            id: Some(single.id.clone()),
            nodes: single.nodes.clone(),
            routers: None,
            policy: single.policy.clone(),
        }
    }
}

/// The engine of a cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Engine {
    /// A MariaDB primary with its replicas.
    #[default]
    Mariadb,
}

/// One MariaDB node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// `host:port` of its agent's proxy port.
    pub door: String,
    /// Higher is preferred among equally advanced candidates. A node with 0 never becomes primary.
    #[serde(default = "default_priority")]
    pub priority: u32,
}

const fn default_priority() -> u32 {
    100
}

/// Raft timing: faster detection of a lost leader tolerates shorter stalls.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum RaftProfile {
    /// For lightly loaded machines with fast disks.
    Fast,
    /// Elects a new leader in under 0.7 s, and tolerates a stall of 150 ms.
    #[default]
    Balanced,
    /// Shared machines and slow disks.
    Tolerant,
}

/// One supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PeerConfig {
    /// Its id.
    pub id: String,
    /// `host:port` of its Raft listener.
    pub raft: String,
    /// `host:port` of its link listener.
    pub link: String,
    /// Base URL of its REST API, for example `https://10.0.0.1:7003`.
    pub api: String,
}

/// The listen addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListenConfig {
    /// For Raft traffic from other supervisors.
    pub raft: SocketAddr,
    /// For links from agents, routers and other supervisors.
    pub link: SocketAddr,
    /// For the REST API.
    pub api: SocketAddr,
}

impl From<RaftProfile> for quorate_raft::Profile {
    fn from(profile: RaftProfile) -> Self {
        match profile {
            RaftProfile::Fast => Self::Fast,
            RaftProfile::Balanced => Self::Balanced,
            RaftProfile::Tolerant => Self::Tolerant,
        }
    }
}

impl Config {
    /// The declared clusters.
    pub fn specs(&self) -> impl Iterator<Item = ClusterSpec> {
        self.declared().map(|(name, cluster)| cluster.spec(name))
    }

    /// The ids that this supervisor's certificate must name: those of the MariaDB clusters, and `tier`.
    pub fn cluster_ids(&self) -> impl Iterator<Item = &str> {
        let single = self.cluster.iter().map(|single| single.id.as_str());
        let mariadb = single.chain(self.clusters.iter().map(|(name, cluster)| cluster.id(name)));
        let tier = self
            .tier
            .as_deref()
            .filter(|tier| mariadb.clone().all(|id| id != *tier));
        mariadb.chain(tier)
    }

    /// `tier`, or the id of the first MariaDB cluster.
    #[must_use]
    pub fn tier_id(&self) -> &str {
        self.tier
            .as_deref()
            .or_else(|| self.cluster_ids().next())
            .unwrap_or_default()
    }

    /// The MariaDB clusters by name, whether `cluster` or `clusters` declares them.
    pub(crate) fn declared(&self) -> impl Iterator<Item = (&String, ClusterConfig)> {
        let single = self.cluster.iter().map(|single| (&single.name, single.into()));
        single.chain(self.clusters.iter().map(|(name, cluster)| (name, cluster.clone())))
    }

    /// A warning for each deprecated setting in use, with its replacement.
    #[must_use]
    pub fn deprecations(&self) -> Vec<String> {
        let warning = |SingleClusterConfig { id, name, .. }: &SingleClusterConfig| {
            let key = if check::is_name(name) { name } else { id };
            format!(
                "`cluster` is deprecated: move its `id`, `nodes` and `policy` to `clusters.{key}`, and remove `name`"
            )
        };
        self.cluster.iter().map(warning).collect()
    }

    /// This supervisor's id.
    #[must_use]
    pub fn me(&self) -> SupervisorId {
        SupervisorId::new(&self.id)
    }
}

impl ClusterConfig {
    /// Its id, given its name.
    #[must_use]
    pub fn id<'a>(&'a self, name: &'a str) -> &'a str {
        self.id.as_deref().unwrap_or(name)
    }

    /// The declaration, given its name.
    #[must_use]
    pub fn spec(&self, name: &str) -> ClusterSpec {
        let node = |(id, node): (&String, &NodeConfig)| {
            (
                NodeId::new(id),
                NodeSpec {
                    door: node.door.clone(),
                    priority: node.priority,
                },
            )
        };
        ClusterSpec {
            cluster: self.id(name).into(),
            name: name.to_owned(),
            nodes: self.nodes.iter().map(node).collect(),
            policy: self.policy.policy(),
        }
    }
}
