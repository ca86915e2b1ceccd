//! Redis Cluster: observations of its nodes, findings, and repair steps.
//!
//! Redis has no authoritative topology: each node has its own view of all others. Repairs are therefore based on the
//! result of polling each address ([`Sight`]), which keeps every view with the node that reported it. The committed
//! [`Map`] records the outcome.

mod agent;
mod command;
mod eligibility;
mod examination;
mod inheritance;
mod key;
mod map;
mod node;
mod opinion;
mod policy;
mod record;
mod shift;
mod sight;
mod slots;
mod step;
mod task;

pub use agent::{AgentOrder, AgentReport, Takeover, TakeoverCause};
pub use command::{Asks, Begin, Command, Find, Joins, KeySpec, Words};
pub use eligibility::{Eligibility, Exclusion};
pub use examination::{Examination, Shard};
pub use inheritance::{Inheritance, Nodes, inherit};
pub use key::key_slot;
pub use map::{
    Incident, Incidents, Map, MapUpdate, Member, Members, Published, PublishedMaps, TakeoverId, is_same_takeover,
    masters, name_of,
};
pub use node::{Failing, NodeId, NodeLine, Role};
pub use opinion::{Due, Opinion};
pub use policy::Policy;
pub use record::{Change, Grace, Redis, Spec, State};
pub use shift::Shift;
pub use sight::{Replication, Sight, Sights, View};
pub use slots::{ParseSlotsError, SLOTS, SlotSet};
pub use step::{Repair, Step, Trouble, Winner};
pub use task::{Admission, Task};
