//! The Raft log: one redb file, one writer thread, and an in-memory mirror for reads.
//!
//! ```text
//!   append / vote / truncate / purge ──► bounded queue ──► writer thread: drain, one durable commit, then all replies
//!          │                                                   │
//!          └──► Mirror (memory) ◄── readers                    └──► raft.redb   "<crc32> {json}" per record
//! ```
//!
//! The file is read only when it is opened. It is fully verified then, and refused with the position of the damage if
//! verification fails. Start with [`LogStore`].

mod error;
mod file;
mod locate;
mod mirror;
mod record;
mod store;
mod writer;

pub use error::LogError;
pub use record::{Position, RecordError};
pub use store::{LogReader, LogStore};
