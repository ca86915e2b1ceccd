//! Deterministic simulation: the real decisions of supervisors, agents and routers run in virtual time against models of the servers.
//! One seed decides all clocks, delays and faults.
//!
//! ```text
//!   kernel             event queue, clocks, network and trace
//!   mariadb            the MariaDB machines, with links and a model of semi-synchronous replication
//!   invariants         the MariaDB protocol's invariants, one per file
//!   tier               three runners over a model of Raft, for:
//!   redis, seaweedfs   the servers' model, the simulated IO, faults, oracles and planted bugs
//! ```
//!
//! Start with [`Engine::run`].

pub mod invariants;
mod kernel;
pub mod mariadb;
pub mod redis;
mod run;
pub mod seaweedfs;
pub mod tier;

pub use run::{Breach, Engine, Outcome};
