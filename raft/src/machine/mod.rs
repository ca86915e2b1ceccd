//! The replicated state machine: the model's [`Tier`](quorate_model::Tier) in memory, and snapshots on disk.
//!
//! ```text
//!   committed entries ──► MachineHost ──► Tier::apply ──► published as (index, Arc<Tier>) ──► replies to proposers
//!                             │
//!                             └─ periodically ─► SnapshotStore: one header line, one JSON body, SHA-256
//! ```

mod builder;
mod host;
mod snapshot;

pub use builder::SnapshotBuilder;
pub(crate) use host::Raft;
pub use host::{Applied, MachineHost};
pub(crate) use snapshot::SnapshotHeader;
pub use snapshot::{SnapshotBody, SnapshotError};
