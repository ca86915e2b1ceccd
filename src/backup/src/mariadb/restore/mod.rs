//! Point-in-time restore. Every variant first recovers the target GTID on a scratch server without networking.
//!
//! ```text
//! base + binlog ─► scratch server ─┬─► drill:          CHECK TABLE
//!                                  ├─► into_directory: the seed of a new tier
//!                                  └─► stage:          rehearsal ─► staging schema ─► comparison ─► swap
//! ```

mod counters;
mod definitions;
mod export;
mod foreign_keys;
mod instance;
mod journal;
mod load;
mod publish;
mod rehearsal;
mod related;
mod replay;
mod scratch;
mod selection;
mod session;
mod swap;
mod types;
mod virtual_indexes;
mod writeback;

pub use instance::{drill, into_directory};
pub use publish::{Resumed, Staged, clean_up, resume, stage};
pub(crate) use selection::is_retained;
pub use selection::{STAGING_PREFIX, Selection};
pub use types::{Outcome, Request, Settings, Source, Tier, Workspace};
