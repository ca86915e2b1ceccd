//! Strict parsers for Redis's replies, without I/O.

mod commands;
#[cfg(test)]
mod fuzz;
mod info;
mod nodes;

pub(crate) use commands::commands;
pub(crate) use info::{
    Info, acknowledged, aof_write_failed, has_timely_replica, loading_replicas, replica_addresses, replication,
    write_refusal,
};
pub(crate) use nodes::{announced_address, nodes, parse_nodes_conf, rewrite_addresses, rewrite_as_replica};
