//! One command from a client to one server, and its reply back. Works on any pair of streams.
//!
//! ```text
//!   client ─► encode: restore the session's state, wait for a position, rewrite the command ─► server
//!   client ◄─ relay: drop the internal replies, stream the rest ◄──────────────────────────── server
//! ```

pub(crate) mod client;
pub(crate) mod encode;
pub(crate) mod error;
pub(crate) mod relay;
mod replica_locks;

#[cfg(test)]
mod tests;
