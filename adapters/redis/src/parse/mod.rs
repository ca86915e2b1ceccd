//! Strict parsers for Redis's replies, without I/O.

mod commands;
#[cfg(test)]
mod fuzz;
mod info;
mod nodes;

pub(crate) use commands::commands;
pub(crate) use info::{
    Info, acknowledged, disk_fails, followers, has_timely_replica, loading_replicas, refuses_writes, replication,
};
pub(crate) use nodes::{following, nodes, readdressed, stored};
