//! The Redis agent: runs one server of a Redis Cluster, so that its starts, stops and crashes lose no data.
//!
//! ```text
//!   startup ──► run: fence, disk, acl, integrity, eligibility, status ──► shutdown (handover)
//!      ▲                        │ exit or freeze
//!      └─ recovery (from AOF) ◄─┴─► failover (takeover)
//! ```
//!
//! [`decision`] is pure; the other modules observe and act. The agent needs no supervisor, but obeys the last order that it
//! has received from one.

mod acl;
mod addresses;
mod agent;
mod bootstrap;
mod cluster_clock;
pub mod decision;
mod disk;
mod eligibility;
mod failover;
mod fence;
mod integrity;
mod recovery;
mod run;
mod shutdown;
mod startup;
mod status;
mod successor;
mod takeovers;

pub use agent::Options;
pub use run::serve;
