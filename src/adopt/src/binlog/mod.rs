//! Reads a server's binlog as a replication client.

pub(crate) mod event;
pub(crate) mod position;
pub(crate) mod query;
pub(crate) mod stream;
