//! The common part of the Redis and SeaweedFS simulations: three supervisors, each with a real `Runner`, over a model
//! of Raft.
//!
//! Messages between supervisors are timed events. A [`Cluster`] advances in steps of 20 to 60 ms, and stands in for the
//! servers and for the I/O around the real decisions.

mod faults;
mod links;
mod raft;
mod supervisors;
mod world;

pub(crate) use links::{Execution, Progress, Started};
pub(crate) use supervisors::Defect;
pub use supervisors::{Options, Supervisors};
pub use world::{Cluster, World};

/// The number of supervisors. They are the first hosts of the network.
pub const VOTERS: usize = 3;
/// The host of the router and its clients.
pub const CLIENT: usize = VOTERS;
/// One millisecond of virtual time.
pub const MS: u64 = 1000;
/// One second.
pub const SECOND: u64 = 1000 * MS;
/// The wall time at which every run starts.
pub(crate) const START_UNIX_MS: u64 = 1_800_000_000_000;

/// The host of a server.
#[must_use]
pub const fn host(server: usize) -> usize {
    CLIENT + 1 + server
}
