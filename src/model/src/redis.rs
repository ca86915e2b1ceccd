//! Redis Cluster: observations of its nodes, findings, and repair steps.
//!
//! Redis has no authoritative topology: each node has its own view of all others. Repairs are therefore based on the
//! result of polling each address ([`Observation`]), which keeps every view with the node that reported it. The committed
//! [`Map`] records the outcome.

mod agent;
mod command;
mod eligibility;
mod health_report;
mod inheritance;
mod key;
mod map;
mod node;
mod observation;
mod policy;
mod record;
mod repair_vote;
mod slot_migration;
mod slots;
mod step;
mod task;

pub use agent::{AgentOrder, AgentReport, Takeover, TakeoverCause};
pub use command::{Arguments, BeginSearch, Command, FindKeys, KeySpec, RequestPolicy, ResponsePolicy};
pub use eligibility::{Eligibility, Exclusion};
pub use health_report::{HealthReport, Shard};
pub use inheritance::{Inheritance, NodeTable, inherit};
pub use key::key_slot;
pub use map::{
    Incident, Incidents, Map, MapUpdate, Member, Members, PublishedMap, PublishedMaps, TakeoverId, is_same_takeover,
    masters, name_of,
};
pub use node::{FailureFlag, NodeId, NodeLine, Role};
pub use observation::{Denial, Observation, Observations, Replication, View};
pub use policy::Policy;
pub use record::{Change, Grace, Redis, Spec, State};
pub use repair_vote::{PendingRepairs, RepairVote};
pub use slot_migration::SlotMigration;
pub use slots::{ParseSlotsError, SLOTS, SlotSet};
pub use step::{ConflictWinner, RedisFinding, Repair, Step};
pub use task::{JoinRequest, Task};
