//! Statistics per statement digest: count, duration, rows and servers. They never contain literal values.
//!
//! Each worker thread records into its own shard of [`digests::Digests`], behind a mutex that only
//! `SHOW QUORATE DIGESTS` contends for. Uncontended it costs about 20 ns, less than the atomics of a shared table
//! would. The shards are merged on request.

pub(crate) mod costs;
pub(crate) mod digests;
pub(crate) mod histogram;
pub(crate) mod slow;
mod stamp;
pub(crate) mod table;

#[cfg(test)]
#[path = "speed_test.rs"]
mod speed;
