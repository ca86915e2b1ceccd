//! A SeaweedFS agent's report to the supervisors, and their order to the agent.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::agent::{AutomationBlocker, HostProbe, ProcessState, is_pause_active};
use crate::mariadb::Pause;
use crate::{DiskSpace, UnixMillis};

/// The state of one `weed` process. Sent to every supervisor on each change, and at least once a second.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AgentReport {
    /// The node's name for operators, such as `v1`.
    pub node: String,
    /// `host:port` of its HTTP port, as the masters list it. For `weed server`, that of the volume server.
    pub address: String,
    /// The machine that it runs on.
    pub host: String,
    /// The services that the process runs.
    pub roles: BTreeSet<ServerRole>,
    /// The state of the process.
    pub server: ProcessState,
    /// One entry for each data directory.
    pub disks: Vec<DataDisk>,
    /// A directory in which writes should be synchronous and are not, with the reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unsynced: Option<String>,
    /// When the agent started, if acknowledged writes may not have reached the disk before that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unclean_start: Option<UnixMillis>,
    /// The state of its host's disk and clock. Agents of earlier releases send none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host_probe: Option<HostProbe>,
    /// Whether the filer of `weed filer -s3` has failed its latest read of the metadata store.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub store_fails: bool,
    /// The index of the order that the agent has on disk.
    pub order_index: Option<u64>,
}

impl AgentReport {
    /// Whether the process is `weed filer -s3`, the only kind that a [fence](super::HostFences) stops.
    #[must_use]
    pub fn is_filer_with_gateway(&self) -> bool {
        self.roles.iter().eq(&[ServerRole::Filer, ServerRole::Gateway])
    }
}

/// A service of `weed`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ServerRole {
    /// A master.
    Master,
    /// A volume server.
    Volume,
    /// A filer.
    Filer,
    /// An S3 gateway.
    Gateway,
}

/// The file system of one data directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataDisk {
    /// The directory, as the command line names it.
    pub dir: String,
    /// Its size and free space.
    pub space: DiskSpace,
    /// `-minFreeSpace` or `-minFreeSpacePercent` in bytes: with less free space the volumes turn read-only. 0 for a master.
    pub min_free_bytes: u64,
}

impl DataDisk {
    /// Bytes that can be added before the volumes turn read-only.
    #[must_use]
    pub const fn usable_bytes(&self) -> u64 {
        self.space.free.saturating_sub(self.min_free_bytes)
    }
}

/// The committed policy, the same for all agents of a cluster. The default is that of an agent without supervisors.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AgentOrder {
    /// The log index that the order reflects. An agent refuses a lower one than it has.
    pub index: u64,
    /// Whether the cluster has `repair: manual`.
    pub manual: bool,
    /// The cluster's pause.
    pub paused: Option<Pause>,
    /// Nodes in maintenance mode, by name or address.
    pub maintenance: BTreeMap<String, Pause>,
    /// [`HostFences::stopped_filers`](super::HostFences::stopped_filers). Agents of earlier releases ignore it.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub stopped_filers: BTreeSet<String>,
}

impl AgentOrder {
    /// The reason, if any, why automatic restarts of this node are forbidden at `now`.
    #[must_use]
    pub fn restart_blocker(&self, node: &str, address: &str, now: UnixMillis) -> Option<AutomationBlocker> {
        if is_pause_active(self.paused.as_ref(), now) {
            return Some(AutomationBlocker::Paused);
        }
        if [node, address]
            .iter()
            .any(|key| is_pause_active(self.maintenance.get(*key), now))
        {
            return Some(AutomationBlocker::Maintenance);
        }
        self.manual.then_some(AutomationBlocker::Manual)
    }
}
