//! The SeaweedFS simulation. The controller and the agents' restart decision are the real ones.
//!
//! ```text
//!   observer, executor ──► servers: the leading master, a filer, agents and a client ──► model: copies and their objects
//! ```
//!
//! Supervisors restart without their local files, so the replicated record alone must keep them safe.

mod cluster;
mod executor;
mod faults;
pub mod model;
mod observer;
mod oracle;
mod sabotage;
mod servers;

pub use cluster::{Seaweedfs, Setup, run};
pub use faults::Fault;
pub use sabotage::Sabotage;
pub use servers::{Master, Servers};

type Tier = crate::tier::Supervisors<quorate_supervisor::seaweedfs::SeaweedfsController>;
