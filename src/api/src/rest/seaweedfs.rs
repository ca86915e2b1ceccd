//! SeaweedFS in `GET /v1/status`, and the bodies of its operations.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{HeldBackView, RepairView, ServerView, TroubleView, VitalsView};

/// A SeaweedFS cluster, as the leading master reported it to the responding supervisor.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SeaweedfsStatus {
    /// Its name in the supervisors' configuration.
    pub name: String,
    /// The number of volume servers that are connected to the masters.
    pub servers: u32,
    /// Volumes, and those of them that have all their copies. None while no master leads or answers.
    pub volumes: Option<[u32; 2]>,
    /// The volume servers that are connected to the masters.
    #[serde(default)]
    pub volume_servers: Vec<VolumeServerView>,
    /// Pending repairs, and what they wait for.
    #[serde(default)]
    #[serde(rename = "held_back")]
    pub deferred_actions: Vec<HeldBackView>,
    /// Repairs that the answering supervisor is carrying out.
    #[serde(default)]
    pub running: Vec<RunningView>,
    /// The findings, worst first.
    #[serde(rename = "troubles")]
    pub findings: Vec<TroubleView>,
    /// Whether repairs run automatically.
    pub automatic: bool,
    /// The repairs that the responding supervisor has performed since it started, newest last.
    pub repairs: Vec<RepairView>,
    /// Servers that disappeared, hung, were fenced or returned while the responding supervisor was the leader; the last
    /// fifty, newest last.
    #[serde(default)]
    pub incidents: Vec<RepairView>,
    /// Masters, volume servers, filers and gateways, including dead ones.
    #[serde(default)]
    pub members: Vec<ServerView>,
    /// Availability and missing copies.
    #[serde(default)]
    pub vitals: VitalsView,
    /// Notices for `doctor`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub advisories: Vec<TroubleView>,
    /// The replication policies, the default one last.
    #[serde(default)]
    pub policies: Vec<PolicyView>,
    /// The filers apply all policy edits up to this log index.
    #[serde(default)]
    pub policy_index: u64,
    /// When it was observed, in milliseconds since 1970.
    pub at_unix_ms: u64,
}

/// A repair step in progress.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RunningView {
    /// A description of the step.
    pub what: String,
    /// Its elapsed time, in milliseconds.
    pub running_ms: u64,
    /// Its expected total time in milliseconds, at the configured rate. None without a rate limit.
    pub expected_ms: Option<u64>,
}

/// A volume server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VolumeServerView {
    /// `host:port`.
    pub address: String,
    /// Its data centre and rack, as `center/rack`.
    pub rack: String,
    /// False while it hangs.
    #[serde(rename = "answers")]
    pub is_responsive: bool,
    /// The number of volumes of which it has a copy.
    pub volumes: u32,
    /// The number of those that no other server has, and that would be unreadable without it.
    pub only_copies: u32,
    /// The number of further volumes that it has room for.
    pub free: u64,
    /// The effect of losing all volume servers on its host. None while servers are still registering.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub without_host: Option<StorageLossView>,
}

/// The effect of losing some volume servers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StorageLossView {
    /// The volumes with data that have no copy elsewhere.
    pub unreadable: usize,
    /// How many of them have a replication of one copy.
    pub unreplicated: usize,
    /// The buckets that could not be written.
    pub unwritable: usize,
    /// Whether they could not be written even if all other servers had room.
    pub lacks_servers: bool,
}

/// A replication policy, and how far it is met.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicyView {
    /// The bucket, the directory, or `(default)`.
    pub bucket: String,
    /// Whether this is the default policy.
    pub is_default: bool,
    /// The target number of copies.
    pub copies: usize,
    /// Writes stop below this many copies.
    pub minimum: usize,
    /// `servers`, `racks` or `centers`.
    #[serde(rename = "apart")]
    pub failure_domain: String,
    /// Its own grace period, in seconds.
    pub grace_s: Option<u32>,
    /// Its own limit per copy, in MiB/s.
    pub rate_mib: Option<u32>,
    /// The replication of new data, such as `010`.
    pub replication: Option<String>,
    /// Whether there is room for data with that replication.
    pub writable: bool,
    /// Element N is the number of volumes with N copies.
    pub volumes_by_copies: Vec<usize>,
}

/// `POST /v1/storage/policy`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StoragePolicyRequest {
    /// The cluster's name; optional if there is only one SeaweedFS cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The bucket, or a filer directory outside the buckets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<String>,
    /// Edit the default policy instead of a bucket's.
    #[serde(default)]
    pub default: bool,
    /// The target number of copies, 1 to 5. Optional for the default policy, which then follows SeaweedFS's configured replication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copies: Option<usize>,
    /// Writes stop below this many copies. Default: one less than `copies`; 2 for the default policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub minimum: Option<usize>,
    /// The failure domain: `servers` (default), `racks` or `centers`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "apart")]
    pub failure_domain: Option<String>,
    /// Seconds before a missing copy is replaced. Default: the cluster's `grace_s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_s: Option<u32>,
    /// MiB/s per server; 0: no limit. Default: the cluster's `rate_mib`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate_mib: Option<u32>,
    /// Remove the policy.
    #[serde(default)]
    pub remove: bool,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Return the plan and change nothing.
    #[serde(default)]
    pub dry_run: bool,
}

/// `POST /v1/storage/repair`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StorageRepairRequest {
    /// The cluster's name; optional if there is only one SeaweedFS cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// First verify the checksums of all objects.
    #[serde(default)]
    pub scrub: bool,
    /// MiB/s per server; 0: no limit. Default: the cluster's `rate_mib`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate_mib: Option<u32>,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Return the plan and change nothing.
    #[serde(default)]
    pub dry_run: bool,
}

/// `POST /v1/storage/scrub`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StorageScrubRequest {
    /// The cluster's name; optional if there is only one SeaweedFS cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// MiB/s per server; 0: no limit. Default: the cluster's `rate_mib`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate_mib: Option<u32>,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Return the plan and change nothing.
    #[serde(default)]
    pub dry_run: bool,
}

/// `POST /v1/storage/drain`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StorageDrainRequest {
    /// The cluster's name; optional if there is only one SeaweedFS cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The volume server's name or address.
    pub server: String,
    /// Let a drained server hold volumes again.
    #[serde(default)]
    pub undo: bool,
    /// MiB/s per server; 0: no limit. Default: the cluster's `rate_mib`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate_mib: Option<u32>,
    /// The reason, for the audit event. Not blank.
    #[schema(min_length = 1, max_length = 500)]
    pub why: String,
    /// Return the plan and change nothing.
    #[serde(default)]
    pub dry_run: bool,
}
