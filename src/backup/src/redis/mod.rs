//! Redis Cluster snapshots: one RDB per shard under an unchanged slot map, restored key by key into any shard layout.

mod layout;
mod restore;
mod scratch;
mod snapshot;

pub use restore::{Destination, Outcome, drill, restore};
pub use scratch::Scratch;
pub use snapshot::{Details, Shard, snapshot};
