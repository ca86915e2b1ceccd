//! A Redis Cluster of any shape, with supervisors and a router of its own. Nothing is started again unless a test says so.
//!
//! The lab has one shape and restarts what dies. Here servers have machines (127.0.0.2 and up), may lack a parent, may change their ports, and
//! their bus may be cut pair by pair.

mod bus;
mod cluster;
mod control;
mod server;
mod writer;

pub use cluster::{Cluster, Layout};
pub use control::Control;
pub use server::{Server, ask, persisted};
pub use writer::{Writer, Written};
