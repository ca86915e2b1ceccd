//! Versioning of the Raft log and the replicated state.
//!
//! A supervisor stops applying the log at an entry that it cannot decode. An addition to a [`Command`](crate::Command),
//! the [`State`](crate::mariadb::State) or the declaration is therefore written only after its format is committed.
//! That happens once every supervisor has reported support for it for a while. Until then, each can be rolled back.
//!
//! To add something, raise [`FORMAT`] and extend the table. Write it only if `tier.format` is high enough, and omit a
//! new field of the declaration while it has its default. `make test-upgrade` tests this with the feature `next`.
//!
//! | format | has |
//! |---|---|
//! | 1 | MariaDB clusters |
//! | 2 | the topology of Redis Clusters |
//! | 3 | the format itself in the tier; records of Redis and SeaweedFS clusters, and of backups; node maintenance; typed events |
//! | 4 | watermarks of MariaDB nodes |

/// The newest format that this build supports.
pub const FORMAT: u32 = if cfg!(feature = "next") { 5 } else { 4 };
