//! The simulated MariaDB cluster: servers, commits, replication, agents and clients.

pub(super) mod agents;
pub(super) mod clients;
pub(super) mod commits;
pub(super) mod database;
pub(super) mod replication;
pub(super) mod servers;
