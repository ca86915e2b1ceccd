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
//! [`core`] knows no protocol; `mysql` is one, `redis` and `s3` are others. Start with [`machine`], which decides everything, then `mysql/tunnel.rs`.

pub mod core;

mod certificates;
mod config;
mod error;
mod mysql;
mod parts;
mod redis;
mod reload;
mod run;
mod s3;
mod sockets;

pub use self::config::{
    CausalLevel, ClientTls, Config, Durability, Limits, Listen, OneOrMany, Pooling, ProxyProtocol, ReadPrimary, Reads,
    RedisSide, ReplicaReads, S3Cache, S3Side, S3Verify, ServerSide, ServiceAccount,
};
pub use self::core::machine;
pub use self::error::Error;
pub use self::redis::durability::rule as durability;
pub use self::run::Router;
