//! The agents: each starts, gates, fences and reports on one server. See [`redis`] and [`seaweedfs`] for those engines.
//!
//! The MariaDB agent is the parent process of a `mariadbd`, its only door, its boot gate and its lease.
//!
//! Decisions are taken in [`machine`], which does no IO; the rest of the crate carries them out.
//!
//! ```text
//!   supervisors ──orders, leases──►┐                     ┌──► server: start, kill, SQL steps
//!   server ──exit, facts, probes──►├─► machine::handle ──┼──► door: who is admitted, whose acks pass
//!   door, relay, failsafe ────────►┘    (event, time in) ├──► relay: which primary the replica is fed from
//!                                                        ├──► rebuild: the data directory, from another node's
//!                                                        └──► disk: the promise, before anything else; report
//! ```
//!
//! Start with [`machine::Machine`], then `mariadb/shell.rs`, which carries out its effects, and `mariadb/run.rs`, which puts an agent together.

mod error;
mod host;
mod mariadb;
pub mod redis;
pub mod seaweedfs;

pub use error::{Error, MemoryError};
pub use host::error::ServeError;
pub use host::options::{LinkOptions, NodeOptions};
pub use mariadb::adopt::{AdoptError, Adopted, adopt_datadir, adopt_scratch_datadir};
pub use mariadb::config::{Config, Door, Metrics, Rebuild, Relay, Server, Sizes, Supervisor, Timing};
pub use mariadb::machine;
pub use mariadb::run::{run, run_with_build};
pub use mariadb::tuning::check_include;
