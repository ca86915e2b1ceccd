//! A site with every default filled in.

use quorate_supervisor::config::{KubernetesConfig, NotifyConfig, RaftProfile};

use super::clusters::{MariadbCluster, RedisCluster, SeaweedfsCluster};
use super::members::{Backup, Router, Supervisor};

/// The members of a tier, and the clusters that they form.
#[derive(Debug, Clone)]
pub struct Site {
    /// The id under which routers without MariaDB link to the supervisors, if there are any.
    pub tier: Option<String>,
    /// The Raft voters.
    pub supervisors: Vec<Supervisor>,
    /// Their election timeouts.
    pub raft_profile: RaftProfile,
    /// What the supervisors do in Kubernetes, if they run there.
    pub kubernetes: Option<KubernetesConfig>,
    /// The MariaDB clusters.
    pub mariadb: Vec<MariadbCluster>,
    /// The Redis Clusters.
    pub redis: Vec<RedisCluster>,
    /// The SeaweedFS clusters.
    pub seaweedfs: Vec<SeaweedfsCluster>,
    /// The routers. On Kubernetes, each entry stands for all pods that share its configuration.
    pub routers: Vec<Router>,
    /// The backup worker.
    pub backup: Option<Backup>,
    /// Who the supervisors tell about failures.
    pub notify: Option<NotifyConfig>,
}

impl Site {
    /// The id under which members that belong to no MariaDB cluster link to the supervisors.
    pub fn tier_id(&self) -> &str {
        let first = self.mariadb.first().map(MariadbCluster::id);
        self.tier.as_deref().or(first).unwrap_or_default()
    }

    /// `host:port` at which agents, routers and the backup worker reach each supervisor.
    pub fn links(&self) -> Vec<String> {
        self.supervisors.iter().map(|it| it.peer.link.clone()).collect()
    }

    /// The URLs of the supervisors' REST API.
    pub fn apis(&self) -> Vec<String> {
        self.supervisors.iter().map(|it| it.peer.api.clone()).collect()
    }
}
