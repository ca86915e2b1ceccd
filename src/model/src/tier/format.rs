//! How the agreed log and state may grow without a break.
//!
//! A supervisor that meets what it does not understand stands still. So whatever is new in a [`Command`](crate::Command), in the
//! [`State`](crate::mariadb::State) or in the declaration is written only once the format is agreed that has it, and that is agreed once
//! every supervisor has said for a while that it understands it. Until then each of them can go back to the older build.
//!
//! To bring something new: raise [`FORMAT`] and say here what is in it; write it only where `tier.format` is high enough; leave
//! a new field of the declaration out while it has its default. `make test-upgrade` plays it with the feature `next`.
//!
//! | format | has |
//! |---|---|
//! | 1 | MariaDB clusters |
//! | 2 | the maps of Redis Clusters |
//! | 3 | the format itself in the tier; records of Redis and SeaweedFS clusters, and of backups; node maintenance; typed events |

/// The newest format that this build understands.
pub const FORMAT: u32 = if cfg!(feature = "next") { 4 } else { 3 };
