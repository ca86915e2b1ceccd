//! SeaweedFS in the Raft log: operators' intent, and the facts that the masters forget.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{BrokenObjects, LastSeen, PolicyEdit, PolicyFile, Step, VolumeId, VolumeMap};
use crate::cluster::{Engine, EngineKind, RecordChange, Records, Shared};
use crate::{FindingCode, Refusal, Tier, UnixMillis};

/// The SeaweedFS engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Seaweedfs;

/// Settings from the supervisors' configuration.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Spec {
    /// Repairs run only in an operator's job.
    pub manual: bool,
    /// Seconds for which a volume server may be down before its volumes are copied.
    pub grace_s: u32,
    /// MiB/s per copy; 0: no limit.
    pub rate_mib: u32,
    /// MiB/s of the weekly scrub; 0: off.
    pub scrub_mib: u32,
    /// Whether the default policy applies until an operator sets it.
    pub default_policy: bool,
    /// `-minFreeSpacePercent` of volume servers whose agent does not report it.
    pub min_free_percent: u8,
}

/// The replicated facts of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct State {
    /// The policies. The leader writes them to the policy file in the filers.
    pub policies: Shared<PolicyFile>,
    /// Whether that file has been imported.
    pub is_imported: bool,
    /// Edits that have not reached the filers, each with its log index, by [key](PolicyEdit::key).
    #[serde(rename = "pending")]
    pub pending_edits: BTreeMap<String, (u64, PolicyEdit)>,
    /// The highest volume id ever seen.
    pub highest_id: VolumeId,
    /// The known servers.
    #[serde(rename = "roster")]
    pub known_servers: Shared<KnownServers>,
    /// Where each volume was last seen.
    pub volumes: VolumeMap<LastSeen>,
    /// Until when volumes whose copies moved take no writes.
    pub fences: VolumeMap<UnixMillis>,
    /// Volumes with a corrupt copy. A new leader verifies them before it unmounts any copy.
    pub corrupt: BTreeSet<VolumeId>,
    /// The result of the last search for objects with missing chunks.
    pub broken: BrokenObjects,
    /// When that search ended.
    #[serde(rename = "searched_at")]
    pub broken_checked_at: Option<UnixMillis>,
    /// Codes of the findings whose beginning has an event, and whose end has none.
    pub incidents: BTreeSet<FindingCode>,
    /// The destructive steps that may run.
    #[serde(rename = "approved")]
    pub approved_removals: BTreeSet<Removal>,
    /// Volume servers that are kept empty.
    pub drained: BTreeSet<String>,
    /// The fences for network faults.
    #[serde(skip_serializing_if = "HostFences::is_empty")]
    pub host_fences: HostFences,
}

/// The leader's response to packet loss or a broken link. Either end of a link would do, so its choice is committed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostFences {
    /// The fenced hosts, by the host part of their servers' addresses.
    pub hosts: BTreeSet<String>,
    /// `host:port` of the filers on these hosts that their agents keep stopped.
    pub stopped_filers: BTreeSet<String>,
}

impl HostFences {
    /// Whether no host is fenced.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.hosts.is_empty() && self.stopped_filers.is_empty()
    }
}

/// The servers of a cluster by address, including those that the masters no longer list.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KnownServers {
    /// Volume servers.
    pub volume_servers: BTreeMap<String, KnownServer>,
    /// Filers, and roughly when each last answered.
    pub filers: BTreeMap<String, UnixMillis>,
    /// S3 gateways, and roughly when each last answered.
    pub gateways: BTreeMap<String, UnixMillis>,
    /// The agents that have reported, by node name.
    pub agents: BTreeMap<String, KnownAgent>,
}

/// A volume server that the masters have listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownServer {
    /// Its gRPC port.
    pub grpc: u32,
    /// Roughly when it was last listed.
    #[serde(rename = "heard")]
    pub last_seen: UnixMillis,
}

/// The persistent part of an agent's report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownAgent {
    /// Its server's `host:port`.
    pub address: String,
    /// Its machine.
    pub host: String,
    /// Whether its server runs an S3 gateway.
    pub is_gateway: bool,
    /// The highest `-minFreeSpace` of its server's directories, in bytes.
    pub min_free_bytes: Option<u64>,
    /// Roughly when it last reported.
    #[serde(rename = "heard")]
    pub last_seen: UnixMillis,
}

/// The copy that a destructive step takes out of use.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Removal {
    /// The volume.
    pub volume: VolumeId,
    /// The copy on one of these servers is unmounted.
    pub servers: BTreeSet<String>,
    /// Whether its files are then overwritten.
    pub overwrites: bool,
}

impl Removal {
    /// None if the step takes no copy out of use.
    #[must_use]
    pub fn of(step: &Step) -> Option<Self> {
        let (servers, overwrites) = match step {
            Step::Quarantine { candidate_servers, .. } => (candidate_servers.iter().cloned().collect(), false),
            Step::Replace { server_addr, .. } => ([server_addr.clone()].into(), true),
            Step::Copy { .. } | Step::RaiseReplication { .. } | Step::Reconcile { .. } | Step::Restore { .. } => {
                return None;
            }
        };
        Some(Self {
            volume: step.volume(),
            servers,
            overwrites,
        })
    }
}

/// A batch of changed facts about volumes. A value of none removes the entry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InventoryDelta {
    /// Raises [`State::highest_id`].
    pub highest_id: VolumeId,
    /// Changes [`State::fences`].
    pub fences: Vec<(VolumeId, Option<UnixMillis>)>,
    /// Changes [`State::corrupt`].
    pub corrupt: Vec<(VolumeId, bool)>,
    /// Changes [`State::volumes`].
    pub volumes: Vec<(VolumeId, Option<LastSeen>)>,
}

/// A change of the [`State`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// An operator edits a policy.
    Policy(PolicyEdit),
    /// The filers have the edits up to a log index.
    #[serde(rename = "projected")]
    PoliciesWritten {
        /// That index.
        index: u64,
        /// Other edits that were found in the file.
        imported: Vec<PolicyEdit>,
    },
    /// Facts about volumes change.
    Inventory(InventoryDelta),
    /// Replaces [`State::broken`].
    Broken(BrokenObjects),
    /// Replaces [`State::known_servers`].
    #[serde(rename = "roster")]
    KnownServers(KnownServers),
    /// Replaces [`State::incidents`].
    Incidents(BTreeSet<FindingCode>),
    /// Replaces [`State::approved_removals`].
    Approved(BTreeSet<Removal>),
    /// Replaces [`State::host_fences`].
    HostFences(HostFences),
    /// Starts or stops keeping a volume server empty.
    Drained {
        /// Its address.
        server: String,
        /// Whether it is kept empty.
        on: bool,
    },
}

/// The parameters and checkpoint of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// The work that follows the job's scrub, if it has one.
    pub goal: Goal,
    /// The lowest volume id that is still to be scrubbed.
    pub scrub_from: Option<VolumeId>,
    /// MiB/s per server; none: the cluster's `rate_mib`.
    pub rate_mib: Option<u32>,
}

/// The purpose of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Goal {
    /// Runs all repairs without their grace periods.
    Repair,
    /// Verifies checksums.
    Scrub,
    /// Moves all volumes off this server.
    Drain(String),
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.goal {
            Goal::Repair => f.write_str("repair all volumes"),
            Goal::Scrub => f.write_str("verify the checksums of all objects"),
            Goal::Drain(server) => write!(f, "move all volumes off {server}"),
        }
    }
}

impl Engine for Seaweedfs {
    const KIND: EngineKind = EngineKind::Seaweedfs;
    type Spec = Spec;
    type State = State;
    type Change = Change;
    type Job = Task;

    fn apply(state: &mut State, index: u64, at: UnixMillis, change: &Change) -> Result<(), Refusal> {
        match change {
            Change::Policy(edit) => {
                state.policies.apply(edit);
                state.pending_edits.insert(edit.key().to_owned(), (index, edit.clone()));
            }
            Change::PoliciesWritten { index, imported } => {
                // An edit that was committed meanwhile is newer than the file.
                for edit in imported
                    .iter()
                    .filter(|edit| !state.pending_edits.contains_key(edit.key()))
                {
                    state.policies.apply(edit);
                }
                state.pending_edits.retain(|_, (committed, _)| *committed > *index);
                state.is_imported = true;
            }
            Change::Inventory(delta) => {
                state.highest_id = state.highest_id.max(delta.highest_id);
                patch(&mut state.fences, &delta.fences);
                patch(&mut state.volumes, &delta.volumes);
                for (id, is_corrupt) in &delta.corrupt {
                    toggle(&mut state.corrupt, id, *is_corrupt);
                }
            }
            Change::Broken(broken) => (state.broken, state.broken_checked_at) = (broken.clone(), Some(at)),
            Change::KnownServers(known_servers) => state.known_servers = Shared::new(known_servers.clone()),
            Change::Incidents(codes) => state.incidents.clone_from(codes),
            Change::Approved(removals) => state.approved_removals.clone_from(removals),
            Change::HostFences(fences) => state.host_fences.clone_from(fences),
            Change::Drained { server, on } => toggle(&mut state.drained, server, *on),
        }
        Ok(())
    }

    fn records(tier: &Tier) -> &Records<Self> {
        &tier.seaweedfs_records
    }

    fn to_log_change(change: Box<RecordChange<Self>>, why: Option<String>) -> crate::Change {
        crate::Change::Seaweedfs { change, why }
    }
}

fn patch<T: Clone>(map: &mut VolumeMap<T>, changes: &[(VolumeId, Option<T>)]) {
    for (id, value) in changes {
        match value {
            Some(value) => map.insert(*id, value.clone()),
            None => map.remove(id),
        };
    }
}

fn toggle<T: Ord + Clone>(set: &mut BTreeSet<T>, member: &T, on: bool) {
    if on {
        set.insert(member.clone());
    } else {
        set.remove(member);
    }
}
