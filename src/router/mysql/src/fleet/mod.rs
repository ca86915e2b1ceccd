//! What the router knows of the servers and of its own sessions.
//!
//! ```text
//!   route table ──► Fleet: one Server per node and stay ◄── monitor (position, lag)   ◄── sessions (waits, load)
//!                      │ choose: which one reads                  pool: idle connections, places, waiters
//!                      ▼                                          credits: dials after an epoch opened
//!                   session ──► registry: who is here, doing what, pinned by what
//! ```

mod agent_positions;
pub(crate) mod card;
pub(crate) mod choose;
pub(crate) mod credits;
pub(crate) mod key;
pub(crate) mod lag;
pub mod monitor;
pub(crate) mod pool;
mod pooled;
pub(crate) mod position;
pub mod positions;
pub mod processlist;
pub(crate) mod pulse;
pub(crate) mod read_index;
pub mod registry;
pub(crate) mod replays;
pub(crate) mod rights;
pub(crate) mod show;
pub(crate) mod silence;

mod place;
mod shelf;
