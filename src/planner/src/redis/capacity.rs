//! Whether migrated keys fit into their target.

/// A migration leaves 1/n of `maxmemory` free, for buffers, estimation errors and concurrent writes.
const RESERVE_DIVISOR: u64 = 20;

/// The bytes that may be migrated to a master that uses `used` of its `maxmemory`.
#[must_use]
pub const fn migration_capacity(used: u64, maxmemory: u64) -> u64 {
    (maxmemory - maxmemory / RESERVE_DIVISOR).saturating_sub(used)
}
