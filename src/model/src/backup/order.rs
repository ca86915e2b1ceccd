//! The leader's order to the backup worker.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Spec, Task};
use crate::cluster::JobId;
use crate::mariadb::Timeline;
use crate::seaweedfs::PolicyFile;
use crate::{ClusterId, Epoch, NodeId};

/// The tier's clusters and the jobs to run. It stays in force while there is no quorum.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    /// Grows with each new leader and each change of the backup record.
    pub index: u64,
    /// The [instance](super::Report::instance) of the active worker. Any other worker must stay idle.
    pub instance: u64,
    /// Identifies this deployment's backups in the repository. Digits and `-`; later ones sort higher.
    pub lineage: String,
    /// The settings.
    pub spec: Spec,
    /// The MariaDB clusters by name, including those that are backed up only on request.
    pub mariadb: BTreeMap<String, MariadbSource>,
    /// The Redis clusters.
    pub redis: BTreeMap<String, RedisSource>,
    /// The SeaweedFS clusters.
    pub seaweedfs: BTreeMap<String, SeaweedfsSource>,
    /// The jobs to run concurrently. The worker cancels and forgets any other job.
    pub jobs: Vec<JobOrder>,
}

impl Order {
    /// False for a late order of a deposed leader.
    #[must_use]
    pub fn supersedes(&self, current: &Self) -> bool {
        self.lineage != current.lineage || self.index >= current.index
    }
}

/// A job that may run now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobOrder {
    /// Its id, unique in the lineage.
    pub id: JobId,
    /// Its parameters.
    pub task: Task,
    /// An operator has cancelled it.
    pub cancel: bool,
}

/// The committed state of a MariaDB cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MariadbSource {
    /// The id that its agents expect.
    pub cluster: ClusterId,
    /// The current epoch.
    pub epoch: Epoch,
    /// The primary; none unless the epoch is open.
    pub primary: Option<NodeId>,
    /// Which transactions belong to the cluster's history.
    pub timeline: Timeline,
    /// The nodes.
    pub nodes: BTreeMap<NodeId, MariadbNode>,
}

/// A MariaDB node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MariadbNode {
    /// `host:port` of its agent's proxy port.
    pub door: String,
    /// Whether it is a replica in the ack set.
    pub in_ack_set: bool,
    /// False during maintenance or a rebuild.
    pub in_service: bool,
}

/// A Redis cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedisSource {
    /// `host:port` of configured and known nodes.
    pub seeds: Vec<String>,
}

/// A SeaweedFS cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeaweedfsSource {
    /// The committed storage policies.
    pub policies: PolicyFile,
}
