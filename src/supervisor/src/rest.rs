//! The REST API for operators.
//!
//! ```text
//!   request ─► timeout ─► token ─► role ─► handler ─► read a state machine | request a change | watch Raft's state
//! ```
//!
//! Every supervisor serves reads, except those that need the leader's view. A follower answers these, and all changes,
//! with `not_leader` and the leader's address. A change is committed in Raft with the token's name and the given reason.

mod acceptor;
mod act;
mod api;
mod assemble;
mod auth;
mod availability;
mod backup;
mod cluster_ref;
mod clusters;
mod control;
mod document;
mod error;
mod extract;
mod health;
mod history;
mod idempotency;
mod jobs;
mod keys;
mod monitor;
mod operation;
mod page;
mod read;
mod redis;
mod reply;
mod sampler;
mod seaweedfs;
mod server;
mod sign;
mod views;
mod watch;

pub(crate) use api::Api;
pub use document::openapi;
pub(crate) use keys::TokenStore;
pub(crate) use server::serve;
