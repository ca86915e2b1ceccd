//! The simulated components outside the database nodes: Raft, links, supervisors and routers.

pub(super) mod network;
pub(super) mod raft;
pub(super) mod routers;
pub(super) mod supervisors;
