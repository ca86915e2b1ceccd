//! The node's side of the binlog archive. See docs/decisions/binlog-archive.md.

mod cursor;
mod position;
mod protocol;
mod retention;

pub use cursor::{Batch, Cursor, Excerpt, Next, server_version};
pub use position::{EpochGap, GtidPosition};
pub use protocol::{Reply, Request};
pub use retention::{first_unarchived, oldest_unarchived, purge_before, set_expiry};
