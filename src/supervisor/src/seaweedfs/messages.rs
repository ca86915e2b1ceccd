//! The messages between the controller, its driver and the API.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_model::Moment;
use quorate_model::seaweedfs::{
    Allocation, BrokenObjects, Damage, FilerConfig, FilerUpdate, GrowRequest, KnownServer, LastSeen, PolicyEdit, Step,
    Task, Topology, VolumeId, VolumeMap,
};
use quorate_planner::seaweedfs::{Check, FilerReadError};

/// A result of the driver's polling.
#[derive(Debug, Clone)]
pub enum Observation {
    /// A round of pings, about every 150 ms.
    Pinged {
        /// The listed volume servers that did not answer.
        missed: BTreeSet<String>,
        /// Those that most masters cannot reach either.
        missed_by_masters: BTreeSet<String>,
    },
    /// The topology and when it was requested. Sent while a server misses pings, because a survey can wait for that server.
    Topology(Moment, Arc<Topology>),
    /// The input of a planning round, about every second; or the error if no master answered.
    Survey(Result<Survey, String>),
    /// Masters, filers and gateways, about every second.
    Frontends(Frontends),
    /// The filers' settings, and when they were requested.
    Filer(Moment, Result<FilerConfig, FilerReadError>),
}

/// One poll of the volume servers.
#[derive(Debug, Clone, Default)]
pub struct Survey {
    /// When the topology was requested.
    pub started: Moment,
    /// The leading master's topology.
    pub topology: Arc<Topology>,
    /// Free and total bytes of each server's fullest disk.
    pub disks: BTreeMap<String, (u64, u64)>,
    /// Whether each of [`PollTargets::servers`] that the master does not list answers.
    pub unlisted: BTreeMap<String, bool>,
    /// Whether that master was elected in the last 15 s.
    pub is_warming_up: bool,
}

/// Whether servers answer, by address. A list is none while no master leads.
#[derive(Debug, Clone, Default)]
pub struct Frontends {
    /// The configured masters.
    pub masters: BTreeMap<String, bool>,
    /// The listed filers.
    pub filers: Option<BTreeMap<String, bool>>,
    /// The listed gateways, and those of [`PollTargets::gateways`] that answer.
    pub gateways: Option<BTreeMap<String, bool>>,
    /// The masters' maintenance scripts.
    pub scripts: Option<String>,
    /// The oldest gateway's major and minor version.
    pub gateway_version: Option<(u32, u32)>,
}

/// The controller's instructions for the driver's polling.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PollTargets {
    /// The known volume servers, with their gRPC ports.
    pub servers: BTreeMap<String, u32>,
    /// The known gateways.
    pub gateways: BTreeSet<String>,
    /// Servers whose calls fail at once, including those in progress.
    pub hung_servers: BTreeSet<String>,
    /// Changes when the next survey should come early.
    pub refresh: u64,
}

/// Work for the driver. Each topology is the one on which the action was planned.
#[derive(Debug, Clone)]
pub enum Action {
    /// Runs a step under the admin lock, with a rate limit in bytes per second. Returns [`Outcome::Repaired`].
    Repair(Step, u64, Arc<Topology>),
    /// Checks copies, with a rate limit in bytes per second and server. Returns [`Outcome::Checked`].
    Check(Vec<Check>, u64, Arc<Topology>),
    /// Searches for objects with missing chunks, with a rate limit in bytes per second. Returns [`Outcome::Broken`].
    FindBroken(u64, Arc<Topology>),
    /// Updates the filers under the policy lock. Returns [`Outcome::Configured`].
    Configure(Box<FilerUpdate>),
    /// Sets and clears read-only marks at the leading master.
    Fence {
        /// Volumes that take no writes, each with one of its servers.
        to_fence: BTreeMap<VolumeId, String>,
        /// Volumes that take writes again.
        to_unfence: BTreeSet<VolumeId>,
    },
    /// Creates volumes without the masters, with ids well above this one and the masters' highest.
    Allocate(Vec<Allocation>, VolumeId, Arc<Topology>),
    /// Makes the masters create a volume.
    Grow(GrowRequest, Arc<Topology>),
    /// If the masters' highest id is below this one, makes them skip past it with a placeholder volume on this server.
    SkipIds(VolumeId, String, Arc<Topology>),
    /// Lets masters that have lost their state create volumes again, if they know ids up to this one.
    ResumeGrowth(VolumeId),
    /// Looks up the buckets or directories of collections. Returns [`Outcome::Deleted`].
    FindDeleted(BTreeSet<String>),
    /// Searches the filers' entries for chunks in these volumes, each with its collection. Returns
    /// [`Outcome::Referenced`].
    FindReferences(BTreeMap<VolumeId, String>),
    /// Makes servers reload their copies of lost volumes: each volume with its collection and one of its last holders.
    Reload(Vec<(VolumeId, String, String)>),
    /// Writes this supervisor's files.
    Save(LocalState),
}

/// The result of an [`Action`].
#[derive(Debug, Clone)]
pub enum Outcome {
    /// The action has ended, with these events.
    Done(Vec<ChangeReport>),
    /// It was cancelled, or failed without an event.
    Incomplete,
    /// The step as it was run, and whether it changed anything.
    Repaired(Step, Result<bool, RepairError>),
    /// The result of every check.
    Checked(Vec<(Check, Result<Option<Damage>, String>)>),
    /// The objects with missing chunks; none if the cluster has no filer.
    Broken(Result<Option<BrokenObjects>, String>),
    /// Whether the update was applied, and the settings afterwards.
    Configured(Result<bool, String>, Option<Box<FilerConfig>>),
    /// The collections whose bucket or directory does not exist.
    Deleted(BTreeSet<String>),
    /// Whether an entry refers to each volume. Volumes without an answer are omitted.
    Referenced(BTreeMap<VolumeId, bool>),
}

/// Why a step did not complete.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RepairError {
    /// Another client holds the admin lock.
    LockHeld(String),
    /// The master did not grant or renew the lock.
    LockUnavailable(String),
    /// A volume server failed.
    Failed(String),
}

/// An automatic change, for the event log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChangeReport {
    /// Its reason.
    pub problem: String,
    /// The steps that were done or attempted.
    pub steps: Vec<String>,
    /// The error, if it failed.
    pub failed: Option<String>,
}

/// The state that a supervisor also keeps on its own disk, for the time before the record is kept in Raft and for a
/// downgrade.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LocalState {
    /// The highest volume id.
    pub highest_id: VolumeId,
    /// The known volume servers.
    pub servers: BTreeMap<String, KnownServer>,
    /// The volume inventory.
    pub volumes: VolumeMap<LastSeen>,
}

/// An operator's request. Servers are named by address or by their agent's name.
#[derive(Debug, Clone)]
pub enum Request {
    /// Edits a policy.
    Policy(PolicyEdit),
    /// Starts a job.
    Start(Task),
    /// Lets a drained server hold volumes again.
    Undrain(String),
}
