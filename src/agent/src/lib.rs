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
//! Start with [`machine::Machine`], then `shell.rs`, which carries out its effects, and `run.rs`, which puts an agent together.

mod adopt;
mod config;
mod error;
mod host;
mod mariadb;
mod prepare;
pub mod redis;
mod run;
pub mod seaweedfs;
mod shell;
mod tuning;

pub use adopt::{AdoptError, Adopted, adopt_datadir, adopt_scratch_datadir};
pub use config::{Config, Door, Metrics, Rebuild, Relay, Server, Sizes, Supervisor, Timing};
pub use error::{Error, MemoryError};
pub use host::error::ServeError;
pub use host::options::{LinkOptions, NodeOptions};
pub use mariadb::machine;
pub use run::{run, run_with_build};
pub use tuning::check_include;
