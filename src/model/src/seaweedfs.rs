//! SeaweedFS: which volume is where, what is missing, and the steps that mend it.
//!
//! The truth about copies is what the masters' leader says ([`Topology`]); it hears it from the volume servers themselves.

mod busy;
mod master;
mod member;
mod objects;
mod path;
mod placement;
mod policy;
mod repair;
mod topology;

pub use busy::Busy;
pub use master::MasterRole;
pub use member::{Member, MemberKind};
pub use objects::{Access, Copies, Missing, ObjectId, Objects, Spare, Stored, missing, spare, undeleted};
pub use path::{collection_of, label, path_of};
pub use placement::{Place, Placement};
pub use policy::{Apart, COPIES_MAX, Policies, Policy};
pub use repair::{Allocation, Examination, Fence, Growth, Step, Trouble};
pub use topology::{Damage, LastSeen, Topology, Volume, VolumeId, VolumeServer, Written};
