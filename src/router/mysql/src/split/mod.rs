//! The read/write listener: its construction, the state that its sessions share, and the accepting of clients.
//!
//! `serve` authenticates a client and hands it to a `Session`, which is in `session/`.

mod primary;
mod serve;
mod shared;
pub mod start;

pub use self::shared::ReadWriteListener;
