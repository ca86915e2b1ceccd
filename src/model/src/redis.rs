//! Redis Cluster: what its nodes say of each other, and the steps that mend it.
//!
//! Redis has no one truth: each node has a view of all others. So repairs rest on what was seen at each address ([`Sight`]),
//! and everything that is concluded from it names who says so. The committed [`Map`] remembers the outcome.

mod agent;
mod command;
mod eligibility;
mod examination;
mod record;
mod task;
mod inheritance;
mod key;
mod map;
mod node;
mod opinion;
mod policy;
mod shift;
mod sight;
mod slots;
mod step;

pub use agent::{AgentOrder, AgentReport, Takeover, TakeoverCause};
pub use command::{Asks, Begin, Command, Find, Joins, KeySpec, Words};
pub use examination::{Examination, Shard};
pub use inheritance::{Inheritance, Nodes, inherit};
pub use key::key_slot;
pub use map::{
    Incident, Incidents, Map, MapUpdate, Member, Members, Published, PublishedMaps, is_same_takeover, masters,
    name_of, TakeoverId,
};
pub use eligibility::{Eligibility, Exclusion};
pub use record::{Change, Grace, Redis, Spec, State};
pub use task::{Admission, Task};
pub use node::{Failing, NodeId, NodeLine, Role};
pub use opinion::{Due, Opinion};
pub use policy::Policy;
pub use shift::Shift;
pub use sight::{Replication, Sight, Sights, View};
pub use slots::{ParseSlotsError, SLOTS, SlotSet};
pub use step::{Repair, Step, Trouble, Winner};
