//! The wire protocols of Quorate.
//!
//! Supervisors, agents and routers communicate over *links* ([`link`]): mutually authenticated TLS ([`tls`]) that
//! carries length-prefixed JSON frames. A connection to an agent's proxy port starts with the same frames and then
//! carries raw bytes. A peer's name is the name in its certificate.
//!
//! - [`pki`] issues the certificates, and [`enrolment`] obtains one for a router in a pod.
//! - [`preauth_limit`] limits connections that have not authenticated yet, and [`open_port`] those on ports without authentication.
//! - [`binlog`] is the redacted binlog that an agent streams to a router, and [`login`] checks the passwords of a router's clients.
//! - [`rest`] has the types of the operators' REST API, and [`client`] is its client.
//! - [`clock`] is the only module that reads a clock.
//! - [`log_queue`] keeps a stalled standard error from blocking a role.
//! - [`workers`] are the threads on which routers and agents serve clients.
//!
//! ```text
//!   agent, router ──link───► supervisor         Hello / Welcome, then ToSupervisor | FromSupervisor
//!   router, agent ──proxy──► agent              ProxyHello / ProxyWelcome, then bytes
//! ```

pub mod backoff;
pub mod binlog;
mod build_info;
mod chain;
pub mod client;
pub mod clients;
pub mod clock;
pub mod dials;
pub mod enrolment;
pub mod files;
mod host_name;
pub mod inference;
pub mod link;
pub mod log_limit;
pub mod log_queue;
pub mod login;
pub mod open_port;
pub mod page;
pub mod pki;
pub mod preauth_limit;
mod process_info;
pub mod records;
pub mod redis;
pub mod rest;
pub mod restart;
pub mod rotation;
pub mod s3;
pub mod tls;
pub mod uplink;
pub mod workers;

pub use build_info::BuildInfo;
pub use chain::chain;
pub use host_name::{HostName, InvalidHostName};
pub use process_info::ProcessInfo;
