//! The split: one address for reading and writing. A session looks like one server; behind it are two connections.
//!
//! ```text
//!   client ─► serve: greet, log in ─► session: next command ─┐
//!                                                            ▼
//!        query │ prepared │ special ─► job ─► run: attach a server ─► exchange: send, pass the reply on ─► learn
//!                                                            ▲                     │
//!                                                            └─ lost: hold, resolve, repeat, replay ◄──── server lost
//! ```
//! Decisions are in `session/` and `recover/plan.rs`, without IO; here are the tasks and sockets around them.

mod asked;
mod attach;
mod backend;
mod client;
mod codes;
mod compose;
mod consistent_read;
mod ended;
mod exchange;
mod hold;
mod job;
mod kill;
mod last_id;
mod learn;
mod local;
mod lost;
mod no_backend;
mod outcome;
mod prepared;
mod primary;
mod query;
mod reader;
mod reading;
mod replay;
mod rights;
mod run;
mod serve;
mod session;
mod settings;
mod setup;
mod shared;
mod special;
pub(crate) mod start;
mod stop;
mod tracking;
mod unseen;

pub(crate) use self::shared::Split;
