//! Reads a server's binlog as a replication client.

pub(crate) mod event;
pub(crate) mod position;
pub(crate) mod query;
pub(crate) mod stream;

/// The `pseudo_thread_id` that identifies a migration's statements in a binlog.
pub(crate) const OWN_THREAD: u32 = 0xffff_ad07;
/// The `server_id` of what a migration writes to the source.
pub(crate) const OWN_SERVER: u32 = 0xefff_ad07;
