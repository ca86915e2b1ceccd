//! Point-in-time restore. Every variant first recovers the target GTID on a scratch server without networking.
//!
//! ```text
//! base + binlog ─► scratch server ─┬─► drill:          CHECK TABLE
//!                                  ├─► into_directory: the seed of a new tier
//!                                  └─► into_tier:      staging schema ─► checksum ─► RENAME TABLE
//! ```

mod definitions;
mod export;
mod instance;
mod publish;
mod replay;
mod rows;
mod scratch;
mod selection;
mod session;
mod types;
mod writeback;

pub use instance::{drill, into_directory};
pub use publish::into_tier;
pub use selection::{STAGING_PREFIX, Selection};
pub use types::{Outcome, Request, Source, Tier, Workspace};
