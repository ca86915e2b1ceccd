//! State shared by all sessions: the servers, the connection pool and the session registry.
//!
//! ```text
//!   route table ──► Fleet: one Server per node ◄── monitor (position, lag), sessions (waits, load)
//!                      │ choose: the server for a read      pool: idle connections, permits, waiters
//!                      ▼                                    slow start: limit on connection attempts
//!                   session ──► registry: each session's user, command and pins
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
