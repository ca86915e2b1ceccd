//! Backup and restore of SeaweedFS through S3.
//!
//! A snapshot lists every object with its metadata. The content of an unchanged object is shared with earlier snapshots.
//! A restore uploads the objects again, so it never rewinds the filers' metadata.

mod batch;
pub(crate) mod content;
mod drill;
mod filers;
mod gateway;
mod inventory;
mod key_set;
pub(crate) mod listing;
mod restore;
#[cfg(test)]
mod server_test;
mod settings;
mod snapshot;
mod walk;

pub use drill::drill;
pub use gateway::{Gateway, GatewayConfig};
pub use restore::{Restore, Restored, restore};
pub(crate) use snapshot::unreadable_objects;
pub use snapshot::{BucketSummary, Details, backup};
