//! Redis Clusters: every supervisor polls all nodes, and the leader makes the repairs that a majority votes for.
//!
//! ```text
//!   driver ── poll ──► controller: assess ─► plan ─► audit ──► driver ──► executor, or an operator's job
//!                          │  ▲
//!                          ▼  │  lagging replicas, approved losses, jobs, events
//!                         Raft record
//! ```
//!
//! The nodes own the topology, so an ordinary takeover waits for no commit. Start with [`RedisController`].

pub mod operation;

mod controller;
#[cfg(test)]
mod controller_test;
mod credentials;
mod driver;
mod executor;
mod job_host;
mod probes;
mod protocol;

pub use controller::RedisController;
pub(crate) use credentials::client;
pub(crate) use driver::build;
pub use protocol::{Action, DriverReport, Failure, Outcome, Poll, Repaired, Request};
