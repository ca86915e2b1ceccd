//! Connections to MariaDB servers: opening, pooling and using them.
//!
//! ```text
//!   connector: pool, dial, log in ─► Backend ─► pair: a session's primary and replica
//!                                      └─ connection: stream and buffers; internal: the router's own queries
//! ```
//! A [`connection::Connection`] works on any stream, so it can be tested in memory.

pub(crate) mod connection;
pub(crate) mod connector;
pub(crate) mod error;
pub(crate) mod internal;
pub(crate) mod login_facts;
pub(crate) mod pair;
pub(crate) mod pooled;
