//! Quorate's data types and replicated state machine.
//!
//! The main types are the desired configuration ([`ClusterSpec`](mariadb::ClusterSpec)), the observed state
//! ([`Observations`](mariadb::Observations)), the replicated state ([`Tier`], with a [`State`](mariadb::State) for each
//! MariaDB cluster, changed by committed [`Command`]s) and the planner's output ([`Plan`](mariadb::Plan),
//! [`Order`](mariadb::Order), [`RouteTable`](mariadb::RouteTable)). The crate has no I/O, clock, randomness or hash
//! ordering, so the planner, the simulation and the state machine are deterministic.
//!
//! ```text
//!   ClusterSpec ─┐
//!   Observations ┼─► planner::plan ─► Plan { changes, orders, routes, lease, reasons, held_back }
//!   State ───────┘                      │ changes
//!      ▲                                ▼
//!      └──────── State::apply ◄──── Command (Raft)
//! ```
//!
//! `tier/` has the types common to all engines; `mariadb/`, `redis/` and `seaweedfs/` have each engine's own.
//! `command.rs` defines the log format, and `clusters.rs` dispatches each command to its cluster.
//!
//! Start with [`State`](mariadb::State), then [`Order`](mariadb::Order) and [`AgentReport`](mariadb::AgentReport).

pub mod agent;
pub mod backup;
pub mod cluster;
mod clusters;
mod command;
pub mod legacy;
pub mod mariadb;
pub mod redis;
mod repair_vote;
mod reply;
pub mod seaweedfs;
mod tier;

pub use clusters::{ClusterState, Removed, SharedMap, Tier};
pub use command::{Change, Command};
pub use mariadb::cause::Cause;
pub use mariadb::rebuild::Bytes;
pub use repair_vote::RepairVote;
pub use reply::{Refusal, Reply};
pub use tier::disk::DiskSpace;
pub use tier::epoch::Epoch;
pub use tier::finding::{Finding, Severity};
pub use tier::finding_code::{CodeGroup, CodeName, FindingCode};
pub use tier::format::FORMAT;
pub use tier::id::{ClusterId, Incarnation, NodeId, OperationId, RouterId, SupervisorId};
pub use tier::moment::{Moment, UnixMillis};
