//! Migrates a running MariaDB primary into an empty tier. The tier sees an ordinary client and assigns its own GTIDs.
//!
//! ```text
//! preflight ─► copy ─► follow ─► checksum ─► fence ─► final GTID ─► open
//!              (the source is only read)       └── a failure unfences ──┘
//! ```
//!
//! The way back, in `revert`, repeats the steps from `follow` on with the servers exchanged.
//!
//! Progress is stored in the tier, so every step can be interrupted and repeated. Start reading at `run`.

mod account_changes;
mod account_copy;
mod accounts;
mod backup;
mod binlog;
mod compare;
mod copy;
mod cutover;
mod endpoint;
mod error;
mod events;
mod fence;
mod follow;
pub mod maxscale;
mod migration;
mod preflight;
mod revert;
mod run;
mod scope;
mod state;
mod tier_fence;
mod topology;

pub use endpoint::{Address, Endpoint};
pub use error::{Error, ErrorKind};
pub use migration::{Migration, Outcome, Update};
pub use preflight::Preflight;
pub use topology::find_primary;
