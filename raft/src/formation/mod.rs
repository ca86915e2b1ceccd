//! Group formation: a node either bootstraps the group with all configured peers, or joins it under a new id.
//!
//! ```text
//!   empty disk ── query all peers ─┬─ all empty, same list ──► the lowest name generates a cluster id, assigns ids 1..n
//!                                  │                           and initialises Raft
//!                                  ├─ a peer has a log ──────► request a new id from the leader ─► learner ─► voter,
//!                                  │                           replacing the id whose disk or machine was lost
//!                                  └─ a peer is unreachable ─► wait, and report which peer
//! ```
//!
//! Invariant: an id is never used with a second disk, because the votes and entries that it acknowledged are on the first.
//! A single task runs formation, and only that task assigns the disk's identity.

pub(crate) mod admission;
mod bootstrap;
mod joining;
mod probe;
mod request;
mod retirement;
mod rewind;
mod status;
mod task;

pub(crate) use request::PendingFormRequest;
pub use retirement::RemovalError;
pub(crate) use rewind::Rewind;
pub use status::Formation;
pub(crate) use task::run;
