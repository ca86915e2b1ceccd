//! The agents: each starts, fences and reports on one server. See [`redis`] and [`seaweedfs`] for those engines.
//!
//! The MariaDB agent runs `mariadbd` as a child process, proxies all connections to it, and enforces the boot gate and
//! the lease. All decisions are made in [`machine`], which does no I/O; the rest of the crate executes them.
//!
//! ```text
//!   supervisors ──orders, leases──►┐                     ┌──► server: start, kill, SQL steps
//!   server ──exit, state, probes──►├─► machine::handle ──┼──► proxy: admitted connections, forwarded acks
//!   proxy, relay, failsafe ───────►┘    (event, time in) ├──► relay: the primary to replicate from
//!                                                        ├──► rebuild: copy another node's data directory
//!                                                        └──► disk: persist the promise first; then report
//! ```
//!
//! Start with [`machine::Machine`]. Then read `mariadb/shell.rs`, which executes its effects, and `mariadb/run.rs`, which
//! assembles an agent.

mod error;
mod host;
mod mariadb;
pub mod redis;
pub mod seaweedfs;

pub use error::{DurableStoreError, Error};
pub use host::error::ServeError;
pub use host::init::act_as_init_if_pid_1;
pub use host::options::{LinkOptions, NodeOptions};
pub use mariadb::adopt::{AdoptError, Adopted, adopt_datadir, adopt_scratch_datadir};
pub use mariadb::config::{Config, Door, Metrics, Rebuild, Relay, Server, Sizes, Supervisor, Timing};
pub use mariadb::machine;
pub use mariadb::run::{run, run_as};
pub use mariadb::tuning::check_include;
