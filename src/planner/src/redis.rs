//! Redis Cluster: derives findings and their repairs from a poll.
//!
//! ```text
//!   observations ─► cluster view (members and slot owners, by vote) ─► rules ─► findings with their repairs
//! ```
//!
//! No conclusion rests on one node's view. An observer that reaches fewer than half of the nodes repairs nothing, because
//! it is probably the one that is partitioned. The steps of one health report are safe to execute together. Poll again
//! afterwards, since one repair can reveal the next.
//!
//! The rules return enums that carry the facts: a `Diagnosis`, a [`Refusal`] or a reason. All wording is in `text`.

mod acl;
mod addresses;
mod agreement;
mod audit;
mod candidate;
mod capacity;
mod cluster_view;
mod creation;
mod diagnosis;
mod disks;
mod evacuation;
mod examine;
mod fence;
mod following;
mod gate;
mod ineligibility;
mod joining;
mod layout;
mod lost;
mod maintenance;
mod map;
mod masters;
mod members;
mod migrations;
mod named_node;
mod observer;
mod offsets;
mod ownership;
mod placement;
mod plan;
mod problem;
mod recovery;
mod refusal;
mod replicas;
mod stalls;
mod symptoms;
mod text;
mod users;

pub use acl::{AclState, UserChanges, UserRules};
pub use addresses::relocated;
pub use agreement::{due, due_at, has_enough_votes};
pub use audit::{Violation, audit};
pub use capacity::migration_capacity;
pub use creation::{await_creation, create};
pub use disks::{has_room, is_nearly_full, room_for_rewrite};
pub use evacuation::Evacuations;
pub use examine::{examine, examine_declared};
pub use fence::may_write_alone;
pub use gate::{
    FrozenAction, SafeToKill, SafeToStart, StartDecision, UnsafeToStart, clear_fail_flag, decide_start, frozen_action,
    is_expendable, is_replaced, is_shard_reassigned, successor, successor_of, vanished_masters,
};
pub use ineligibility::{Ineligibility, NoCandidate};
pub use joining::{
    non_member_keys, plan_extra_replica, plan_join, plan_removal, plan_replication, replaced_by, simulate_reset,
};
pub use layout::{SlotSelection, find_node, rebalance, reshard, resume_rebalance, resume_reshard, vacate};
pub use maintenance::{respect_maintenance, switchover_target};
pub use map::is_at_address;
pub use migrations::open_migrations;
pub use named_node::NamedNode;
pub use observer::PollHistory;
pub use offsets::{OffsetGap, Offsets, reachable_views};
pub use plan::{PlannedRepair, WaitReason, assess, plan, urgent_bars};
pub use quorate_model::redis::Grace;
pub use recovery::{AofExtent, RestartGrace, has_stalled_replica, replicas_of};
pub use refusal::{Refusal, SuccessorIneligibility};
pub use stalls::Stalls;
pub use symptoms::{RouterReach, Symptoms};
