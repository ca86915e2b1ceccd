//! `Session` and its I/O. A session looks like one server, and uses up to two backend connections.
//!
//! ```text
//!   login ─► session: next command ─► commands, prepared ─► dispatch ─► attach, reads
//!               │                      kill, local               │         ▲
//!               ▼                                                ▼         └─ failover: hold, look up, replay
//!            release                                 exchange ─► update ─► follow_up_queries
//! ```
//! This module only coordinates. State and decisions are in its parent, connections in `backend/`, and the protocol in
//! `exchange/`.

mod attach;
mod commands;
mod consistent_read;
mod dispatch;
mod explain;
mod failover;
mod follow_up_queries;
mod hidden_writes;
mod kill;
mod last_insert_id;
mod listener;
mod local;
mod login;
mod outcome;
mod prepared;
mod reads;
mod release;
mod replay;
mod session;

pub use self::listener::ReadWriteListener;
pub(crate) use self::session::Session;
