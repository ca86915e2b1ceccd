//! A Redis Cluster of any shape, with its own supervisors and router. Nothing is restarted automatically.
//!
//! The lab has a fixed shape and restarts dead processes. Here, servers have their own addresses (127.0.0.2 and up),
//! may run without an agent and may change their ports, and the cluster bus can be cut between any pair.

mod bus;
mod cluster;
mod control;
mod server;
mod writer;

pub use cluster::{Cluster, Layout};
pub use control::Control;
pub use server::{Server, call, persisted};
pub use writer::{Writer, Written};
