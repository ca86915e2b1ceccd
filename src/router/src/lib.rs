//! Beside each application: one local address that follows the epoch.
//!
//! Applications connect to loopback; the router carries each connection through the door of the node that the
//! supervisors' route table names. A connection lives under one epoch and is cut when that epoch ends; a new one waits
//! while no primary is open. The last table is kept on disk, so that a router serves with every supervisor dead.
//!
//! ```text
//!   supervisors ──tables──► core: links ─► driver(machine) ─► routes ─┐  (a snapshot, replaced as a whole)
//!               ◄─reports──                    │ cut                  ▼
//!   application ──TCP──► core: listener ─► mysql: tunnel ─► door ═══mTLS═══► agent
//! ```
//!
//! This crate composes the others: [`quorate_router_core`], and one crate each for MySQL, Redis, S3 and inference. Start with [`machine`], which
//! decides everything, then `tunnel.rs` in [`quorate_router_mysql`].

mod admin;
mod certificates;
mod inference;
mod parts;
mod reload;
mod run;
mod sockets;

pub use self::inference::route_inference;
pub use self::run::Router;
pub use quorate_router_core::Error;
pub use quorate_router_core::config::{
    CausalLevel, ClientTls, Config, Durability, InferenceServer, InferenceSide, Limits, Listen, OneOrMany, Pooling,
    ProxyProtocol, ReadPrimary, Reads, RedisSide, ReplicaReads, S3Cache, S3Side, S3Verify, ServerSide, ServiceAccount,
};
pub use quorate_router_core::machine;
pub use quorate_router_redis::durability::rule as durability;
