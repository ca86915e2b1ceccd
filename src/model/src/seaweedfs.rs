//! SeaweedFS types: the location of volumes, findings, and repair steps.
//!
//! The leading master's [`Topology`] is authoritative for copies. It is built from the volume servers' heartbeats.

mod agent;
mod broken;
mod filer;
mod master;
mod member;
mod objects;
mod path;
mod placement;
mod policies;
mod policy;
mod record;
mod repair;
mod repair_slots;
mod topology;
mod volume_id;
mod volume_map;

pub use agent::{AgentOrder, AgentReport, DataDisk, ServerRole};
pub use broken::BrokenObjects;
pub use filer::{FilerConfig, FilerUpdate, PathRule, RuleChanges};
pub use master::MasterRole;
pub use member::{Member, MemberKind};
pub use objects::{
    CopyIndex, CopyIndexes, MissingObject, ObjectId, ObjectLocation, SurplusCopy, Writability, missed_deletions,
    missing_objects, surplus_copy,
};
pub use path::{PLACEHOLDER_COLLECTION, collection_label, collection_of, path_of};
pub use placement::{Placement, ServerLocation};
pub use policies::{DefaultPolicy, Policies, PolicyEdit, PolicyFile};
pub use policy::{COPIES_MAX, FailureDomain, Policy};
pub use record::{
    Change, Goal, HostFences, InventoryDelta, KnownAgent, KnownServer, KnownServers, Removal, Seaweedfs, Spec, State,
    Task,
};
pub use repair::{Allocation, FenceProposal, GrowRequest, HealthReport, Step, StorageFinding};
pub use repair_slots::RepairLimiter;
pub use topology::{Damage, Disk, LastSeen, Topology, Volume, VolumeServer, WriteCounters};
pub use volume_id::VolumeId;
pub use volume_map::VolumeMap;
