//! Redis Cluster: what its nodes say of each other, and the steps that mend it.
//!
//! Redis has no one truth: each node has a view of all others. So nothing here is "the cluster", only what was seen at each address
//! ([`Sight`]), and everything that is concluded from it names who says so.

mod command;
mod examination;
mod inheritance;
mod key;
mod node;
mod opinion;
mod policy;
mod shift;
mod sight;
mod slots;
mod step;

pub use command::{Asks, Begin, Command, Find, Joins, KeySpec, Words};
pub use examination::{Examination, Shard};
pub use inheritance::{Inheritance, Nodes, inherit};
pub use key::key_slot;
pub use node::{Failing, NodeId, NodeLine, Role};
pub use opinion::{Due, Opinion};
pub use policy::Policy;
pub use shift::Shift;
pub use sight::{Replication, Sight, Sights, View};
pub use slots::{ParseSlotsError, SLOTS, SlotSet};
pub use step::{Repair, Step, Trouble, Winner};
