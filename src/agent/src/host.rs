//! The agent as a process on its host: links to the supervisors, its state file, health endpoint and signals.

pub(crate) mod health;
pub(crate) mod links;
pub(crate) mod memory;
pub(crate) mod peers;
pub(crate) mod signals;
