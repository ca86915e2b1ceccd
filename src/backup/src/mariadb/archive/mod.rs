//! Base backups and the binlog archive. See docs/decisions/binlog-archive.md.
//!
//! ```text
//!  replica's agent ─► base ──────────────────┐            ┌─► plan ─► one binlog file, for a restore
//!                                            ├─► chain ───┤
//!  primary's agent ─► archiver ─► store ─────┘            └─► find
//! ```

mod archiver;
mod base;
mod chain;
#[cfg(test)]
mod clock_test;
mod connection;
mod events;
mod find;
mod lookup;
mod offsets;
mod plan;
mod point;
mod rows;
mod segment;
#[cfg(test)]
mod server_test;
mod store;
mod timeline;
mod unplaced;

pub use archiver::{ArchiveState, Archiver};
pub use base::BASE_FILE;
pub use chain::{Chain, Window};
pub use connection::Topology;
pub use events::ChangeKind;
pub use find::{Change, Filter, Found, find};
pub use plan::{Extract, Plan, Target, plan, plan_unchecked};
pub use point::Point;
