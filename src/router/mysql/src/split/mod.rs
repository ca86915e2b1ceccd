//! The read/write listener: its construction, and the accepting of clients.
//!
//! `serve` authenticates a client and hands it to a `Session`, which is in `session/`.

mod primary;
mod serve;
pub mod start;

pub use crate::session::ReadWriteListener;
