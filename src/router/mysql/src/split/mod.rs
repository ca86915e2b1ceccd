//! The read/write listener. A session looks like one server, and uses up to two backend connections.
//!
//! ```text
//!   serve ─► login ─► session: next command ─► commands, prepared ─► dispatch ─► attach, reads
//!                        │                      kill, local               │         ▲
//!                        ▼                                                ▼         └─ failover: hold, look up, replay
//!                     release                                 exchange ─► update ─► follow_up
//! ```
//! This module only coordinates. State and decisions are in `session/`, connections in `backend/`, and the protocol in `exchange/`.
//!
//! `local` has the statements that the router answers itself, and `follow_up` the router's own query after a reply.
//! *Hidden writes* are those that a statement's text does not show, such as a stored function's behind a view.

mod attach;
mod commands;
mod consistent_read;
mod dispatch;
mod explain;
mod failover;
mod follow_up;
mod hidden_writes;
mod kill;
mod last_insert_id;
mod local;
mod login;
mod outcome;
mod prepared;
mod primary;
mod reads;
mod release;
mod replay;
mod serve;
mod session;
mod shared;
pub mod start;

pub use self::shared::ReadWriteListener;
