//! The agent as a process on its host: its child process, supervisor links, state files, health endpoints and signals.

pub(crate) mod durable_store;
pub(crate) mod endpoints;
pub(crate) mod error;
pub(crate) mod health;
pub(crate) mod init;
pub(crate) mod links;
pub(crate) mod node;
pub(crate) mod options;
pub(crate) mod orders;
pub(crate) mod peers;
pub(crate) mod probe;
pub(crate) mod process;
pub(crate) mod signals;
pub(crate) mod state_file;
pub(crate) mod ticks;
