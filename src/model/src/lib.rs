//! What the words mean.
//!
//! Everything here is data: what is wanted ([`ClusterSpec`]), what was seen ([`Observations`]), what was
//! agreed ([`Tier`], a [`State`] for each cluster, changed only by [`Command`]s that Raft has committed), what shall be done ([`Plan`],
//! [`Order`], [`RouteTable`]). There is no IO, no clock, no randomness and no hash order in this crate, so that
//! the planner, the simulation and the replicated state machine give the same answer everywhere.
//!
//! ```text
//!   ClusterSpec ─┐
//!   Observations ┼─► planner::plan ─► Plan { changes, orders, routes, lease, reasons, held_back }
//!   State ───────┘                      │ changes
//!      ▲                                ▼
//!      └──────── State::apply ◄──── Command (Raft)
//! ```
//!
//! `tier/` has what all engines share, `mariadb/`, `redis/` and `seaweedfs/` each engine's own types. `command.rs` is the format of the log, and
//! `clusters.rs` hands each command to its cluster.
//!
//! Start with [`State`], then [`Order`] and [`AgentReport`].

pub mod agent;
pub mod backup;
pub mod cluster;
mod clusters;
mod command;
pub mod legacy;
mod mariadb;
mod opinion;
pub mod redis;
pub mod seaweedfs;
mod tier;

pub use clusters::{ClusterState, Removed, SharedMap, Tier};
pub use command::{Cause, Change, Command, Refusal, Reply};
pub use mariadb::admission::Admission;
pub use mariadb::ailment::{Ailing, Ailment};
pub use mariadb::alike::{ALIKE, Alike, differing};
pub use mariadb::evidence::{Evidence, EvidenceCode};
pub use mariadb::gtid::{Gtid, GtidSet, HISTORY_DOMAIN, LOCAL_DOMAIN, ParseGtidError};
pub use mariadb::observations::{Failure, Hindrance, Link, Observations, Seen, VoterView};
pub use mariadb::order::{LeaseGrant, Order, Task};
pub use mariadb::plan::{Blocked, Forecast, HeldBack, NodeRole, NodeState, NodeVerdict, Plan, Reason};
pub use mariadb::reason::{Coded, ExitKind, ExitReason, StuckCode, StuckReason};
pub use mariadb::rebuild::{Bytes, Rebuild, RebuildProgress, RebuildStep, made_by, room_for_copy};
pub use mariadb::report::{
    AgentReport, DoorState, IoThread, LeaseKind, ProbeFacts, Progress, ServerFacts, ServerState,
};
pub use mariadb::route::{Endpoint, RouteTable, RouterReport};
pub use mariadb::spec::{ClusterSpec, EmptyAckSet, NodeSpec, Policy, ReadFence, RebuildPolicy};
pub use mariadb::state::{
    EpochRecord, EventDetail, HISTORY_MAX, JOURNAL_MAX, JournalEntry, NodeRecord, Operation, PLANNER, Pause, Phase,
    State,
};
pub use mariadb::timeline::{Term, Timeline};
pub use mariadb::version::{Series, ServerVersion};
pub use opinion::Opinion;
pub use tier::disk::DiskSpace;
pub use tier::epoch::Epoch;
pub use tier::finding::{Finding, Severity};
pub use tier::format::FORMAT;
pub use tier::id::{ClusterId, Incarnation, NodeId, OperationId, RouterId, SupervisorId};
pub use tier::moment::{Moment, UnixMillis};
