//! A Redis agent's report to the supervisors, and the order that it must obey.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{NodeId, Policy};
use crate::agent::{AutomationBlocker, HostProbe, ProcessState, is_pause_active};
use crate::mariadb::Pause;
use crate::{DiskSpace, UnixMillis};

/// The state of one server. Sent to every supervisor on each change, and at least once a second.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AgentReport {
    /// The node's name for operators, such as `c1`.
    pub node: String,
    /// Its cluster node ID, once it has a `nodes.conf`.
    pub id: Option<NodeId>,
    /// `host:port` for clients.
    pub address: String,
    /// The machine that it runs on.
    pub host: String,
    /// The state of its process.
    pub server: ProcessState,
    /// The file system of its data directory.
    pub disk: Option<DiskSpace>,
    /// The free space that its AOF rewrites need, in MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rewrite_mib: Option<u64>,
    /// How much of an AOF or a full synchronization it has read, in MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loaded_mib: Option<u64>,
    /// The state of its host's disk and clock. Agents of earlier releases send none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host_probe: Option<HostProbe>,
    /// The index of the order that the agent has on disk.
    pub order_index: Option<u64>,
    /// The agent's latest promotions, oldest first. They are kept on disk and repeated in every report.
    pub takeovers: Vec<Takeover>,
}

/// A promotion that an agent made without the supervisors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Takeover {
    /// The time of the promotion. Strictly increasing for one agent, so that it also identifies the takeover.
    pub at: UnixMillis,
    /// The new master.
    pub node: NodeId,
    /// The former master.
    pub from: NodeId,
    /// The reason for the promotion.
    pub cause: TakeoverCause,
    /// Bytes of the replication stream that the new master was known to lack.
    #[serde(default)]
    pub gap_bytes: u64,
}

/// Why an agent promoted a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TakeoverCause {
    /// The master's process exited.
    Exited,
    /// The master's process was stopped by a signal or a debugger.
    Frozen,
    /// The master failed to restart from its AOF.
    RestartFailed,
    /// The master came back with an empty data directory.
    DiskLost,
    /// A handover before the master's disk was full.
    DiskFull,
    /// A handover before a planned stop.
    Stopping,
}

impl TakeoverCause {
    /// The name in JSON and in metric labels.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Exited => "exited",
            Self::Frozen => "frozen",
            Self::RestartFailed => "restart_failed",
            Self::DiskLost => "disk_lost",
            Self::DiskFull => "disk_full",
            Self::Stopping => "stopping",
        }
    }
}

/// The committed policy, the same for all agents of a cluster. The default is that of an agent without supervisors.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AgentOrder {
    /// The log index that the order reflects. An agent refuses a lower one than it has.
    pub index: u64,
    /// Under `cache` a crashed master is replaced at once instead of being restarted from its AOF.
    pub policy: Policy,
    /// Whether the cluster has `repair: manual`.
    pub manual: bool,
    /// The cluster's pause.
    pub paused: Option<Pause>,
    /// Nodes in maintenance mode. They are not promoted.
    pub maintenance: BTreeMap<NodeId, Pause>,
    /// Replicas that may lack acknowledged writes.
    pub ineligible: BTreeSet<NodeId>,
}

impl AgentOrder {
    /// The reason that automatic promotions are forbidden at `now`, if any.
    #[must_use]
    pub fn automation_blocker(&self, now: UnixMillis) -> Option<AutomationBlocker> {
        if is_pause_active(self.paused.as_ref(), now) {
            return Some(AutomationBlocker::Paused);
        }
        self.manual.then_some(AutomationBlocker::Manual)
    }

    /// Whether `node` is in maintenance mode at `now`.
    #[must_use]
    pub fn is_in_maintenance(&self, node: &NodeId, now: UnixMillis) -> bool {
        is_pause_active(self.maintenance.get(node), now)
    }
}
