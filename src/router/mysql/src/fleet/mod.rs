//! State shared by all sessions: the servers, the connection pool and the session registry.
//!
//! ```text
//!   route table ──► Fleet: one Server per node ◄── monitor (position, lag), sessions (waits, load)
//!                      │ choose: the server for a read      pool: idle connections, permits, waiters
//!                      ▼                                    slow start: limit on connection attempts
//!                   session ──► registry: each session's user, command and pins
//! ```

mod agent_positions;
pub(crate) mod choose;
pub(crate) mod key;
pub(crate) mod lag;
pub(crate) mod liveness;
pub mod monitor;
pub(crate) mod pool;
mod pooled;
pub(crate) mod position;
pub mod positions;
pub(crate) mod privileges;
pub mod processlist;
pub(crate) mod read_index;
pub mod registry;
pub(crate) mod replays;
pub(crate) mod session_info;
pub(crate) mod show;
pub(crate) mod slow_start;
pub(crate) mod stall_detector;

mod permit;
mod server_pool;
