//! The Raft transport between supervisors: HTTP/2 over mutual TLS with JSON bodies, on a dedicated port.
//!
//! ```text
//!   Peers (clients)                               Server
//!     heartbeat connection ─┐                        │ handshake: certificate of a supervisor?
//!     log connection        ├── POST /raft/v1/… ────►│ headers: protocol, cluster, target id
//!     snapshot connection   │                        │ body: bounded
//!     control connection   ─┘                        └► openraft, formation
//! ```
//!
//! Heartbeats have their own connection, so that neither a large append nor a snapshot delays them.

mod acceptor;
mod client;
mod messages;
mod network;
mod revocable;
mod server;
mod snapshot;
mod tls;
mod wire;

pub(crate) use client::{CallError, Peers, Purpose};
pub(crate) use network::{HeartbeatConflicts, NetworkFactory};
pub(crate) use server::{Server, serve};
pub use tls::{HandshakeLimit, Revocations, Tls};
pub(crate) use wire::{AdmitRequest, FormRequest, JoinRequest, JoinResponse, Phase, StatusResponse, path};
pub use wire::{ErrorCode, WireError};
