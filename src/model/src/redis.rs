//! Redis Cluster: what its nodes say of each other, and the steps that mend it.
//!
//! Redis has no one truth: each node has a view of all others. So repairs rest on what was seen at each address ([`Sight`]),
//! and everything that is concluded from it names who says so. The committed [`Map`] remembers the outcome.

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
