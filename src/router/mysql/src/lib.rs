//! MySQL: the listener with read/write splitting (`split/`), its sessions (start at `session/`), and connections that
//! are relayed unparsed (`tunnel.rs`).

#![expect(
    missing_debug_implementations,
    reason = "these types reach passwords and session data"
)]

pub mod agent_proxy;
pub mod auth;
pub(crate) mod backend;
pub(crate) mod exchange;
pub mod fleet;
// Probes which other nodes this router can reach while the primary is unreachable.
pub mod reach;
pub(crate) mod recover;
pub(crate) mod refusal;
pub(crate) mod relay;
pub(crate) mod session;
pub mod split;
pub(crate) mod sql;
pub(crate) mod stats;
// Detects that this router lost the supervisors during a failover.
pub mod stranded;
pub mod tunnel;
pub(crate) mod wire;
