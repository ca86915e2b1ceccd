//! What the words mean.
//!
//! Everything here is data: what is wanted ([`ClusterSpec`](mariadb::ClusterSpec)), what was seen ([`Observations`](mariadb::Observations)), what was
//! agreed ([`Tier`], a [`State`](mariadb::State) for each cluster, changed only by [`Command`]s that Raft has committed), what shall be done ([`Plan`](mariadb::Plan),
//! [`Order`](mariadb::Order), [`RouteTable`](mariadb::RouteTable)). There is no IO, no clock, no randomness and no hash order in this crate, so that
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
//! Start with [`State`](mariadb::State), then [`Order`](mariadb::Order) and [`AgentReport`](mariadb::AgentReport).

pub mod agent;
pub mod backup;
pub mod cluster;
mod clusters;
mod command;
pub mod legacy;
pub mod mariadb;
mod opinion;
pub mod redis;
pub mod seaweedfs;
mod tier;

pub use clusters::{ClusterState, Removed, SharedMap, Tier};
pub use command::{Cause, Change, Command, Refusal, Reply};
pub use mariadb::rebuild::Bytes;
pub use opinion::Opinion;
pub use tier::disk::DiskSpace;
pub use tier::epoch::Epoch;
pub use tier::finding::{Finding, Severity};
pub use tier::format::FORMAT;
pub use tier::id::{ClusterId, Incarnation, NodeId, OperationId, RouterId, SupervisorId};
pub use tier::moment::{Moment, UnixMillis};
