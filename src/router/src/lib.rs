//! The router: a local address beside each application that follows the current primary.
//!
//! Applications connect to loopback, and the router connects to the agent's proxy port on the node that the
//! supervisors' route table names. A server connection belongs to one epoch and is closed when that epoch ends. New
//! connections are held while no primary is open. The last table is stored on disk, so the router serves even if all
//! supervisors are down.
//!
//! ```text
//!   supervisors ──tables──► core: links ─► driver(machine) ─► routes ─┐  (a snapshot, replaced as a whole)
//!               ◄─reports──                    │ close                ▼
//!   application ──TCP──► core: listener ─► mysql: tunnel ═══════mTLS═══════► agent's proxy
//! ```
//!
//! This crate composes [`quorate_router_core`] with one crate each for MySQL, Redis, S3 and inference. Start with
//! [`machine`], the epoch state machine, then `tunnel.rs` in [`quorate_router_mysql`]. The exported types whose names
//! end in `Side` are sections of the configuration file.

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
    CausalLevel, ClientTls, Config, Durability, InferenceServer, InferenceSide, KeylessScripts, Limits, Listen,
    OneOrMany, Pooling, ProxyProtocol, ReadPrimary, Reads, RedisSide, ReplicaReads, S3Cache, S3Side, S3Verify,
    ServerSide, ServiceAccount,
};
pub use quorate_router_core::machine;
pub use quorate_router_redis::durability::rule as durability;
