//! Consensus between supervisors: a replicated log, and the [model](quorate_model)'s state machine on top of it. This
//! is the only crate that depends on openraft.
//!
//! Three supervisors replicate one log. A proposal is committed once a majority has it on disk, and is then applied on
//! every node in the same order. Every irreversible decision goes through the log; everything else is derived from it.
//!
//! ```text
//!   Node ── propose ──► openraft ──► log (redb, one writer thread)           one file, fully verified at start
//!    │                     │  └────► machine (Tier in memory, snapshot file) ──► watch_state
//!    │                     └───────► net (HTTP/2, mutual TLS) ◄──► peers
//!    └── formation: by agreement of all peers, or by joining under a new id
//! ```
//!
//! Guarantees and rules for callers:
//!
//! - An acknowledged vote or entry survives any crash. A damaged log is refused, with the position of the damage.
//! - An id is never used with a second disk. A supervisor that lost its disk keeps its name and rejoins under a new id.
//!   So does one whose disk is an old copy: it stops with [`Formation::RejoinPending`], and the caller starts it again.
//! - Leadership alone does not permit an external action. Check [`Node::quorum_acked_age`] before each one, and have the
//!   target check the fencing token, which is the log index that [`Node::propose`] returns.
//! - A failed proposal may still be committed ([`ProposeError::Unknown`]), so commands carry idempotency keys.
//!
//! Start with [`Node`].

mod causes;
mod compatibility;
mod config;
mod formation;
mod fsio;
mod identity;
mod log;
mod machine;
mod net;
mod node;
mod set_aside;
mod types;

pub use compatibility::{Compatibility, UnsupportedEntry};
pub use config::{APPEND_BYTES_MAX, COMMAND_BYTES_MAX, Config, ConfigError, Profile, SNAPSHOT_BYTES_MAX, VOTERS_MAX};
pub use formation::{Formation, RemovalError};
pub use identity::{Identity, IdentityError};
pub use log::{LogError, LogReader, LogStore, Position, RecordError};
pub use machine::{Applied, MachineHost, SnapshotBody, SnapshotBuilder, SnapshotError};
pub use net::{ErrorCode, HandshakeLimit, Revocations, Tls, WireError};
pub use node::{Leadership, MemberError, Node, NodeMetrics, ProposeError, ReadError, Role, StartError};
pub use set_aside::is_rejoin_pending;
pub use types::{COMMAND_VERSION, Member, Outcome, Proposal, RaftId, TypeConfig};
