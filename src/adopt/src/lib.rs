//! Migrates a running MariaDB primary into an empty tier. The tier sees an ordinary client and assigns its own GTIDs.
//!
//! ```text
//! preflight ─► copy ─► follow ─► checksum ─► fence ─► final GTID ─► open
//!              (the source is only read)       └── a failure unfences ──┘
//! ```
//!
//! Progress is stored in the tier, so every step can be interrupted and repeated. Start reading at `migration`.

mod accounts;
mod binlog;
mod catalog;
mod checksum;
mod copy;
mod cutover;
mod error;
mod fence;
mod follow;
pub mod maxscale;
mod migration;
mod preflight;
mod session;
mod state;
mod tools;
mod topology;

pub use error::{Error, ErrorKind};
pub use migration::{Migration, Outcome, Update};
pub use preflight::Preflight;
pub use session::{Address, Endpoint};
pub use topology::find_primary;
