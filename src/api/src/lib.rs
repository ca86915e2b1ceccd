//! What goes over the wire.
//!
//! Supervisors, agents and routers talk over *links* ([`link`]): mutually authenticated TLS ([`tls`]) that carries
//! length-prefixed JSON frames. A *door* is greeted with the same frames and then carries raw bytes. Every peer's name
//! is its certificate's name. [`pki`] makes such certificates; [`clock`] is the only place that reads a clock.
//! Until a peer has proven that name, [`strangers`] bounds what it can hold; [`open_port`] does where nobody has to.
//! [`binlog`] is what an agent shows a router of its server's, [`login`] how it checks the passwords of a router's clients.
//! Operators talk REST: [`rest`] has its types, [`client`] speaks it. A router in a pod gets its certificate there ([`enrolment`]).
//!
//! ```text
//!   agent, router ──link──► supervisor          Hello / Welcome, then ToSupervisor | FromSupervisor
//!   router, agent ──door──► agent               DoorHello / DoorWelcome, then bytes
//! ```

pub mod backoff;
pub mod binlog;
mod build_info;
mod chain;
pub mod client;
pub mod clock;
pub mod dials;
pub mod enrolment;
pub mod files;
pub mod inference;
pub mod link;
pub mod log_limit;
pub mod login;
pub mod open_port;
pub mod page;
pub mod pki;
pub mod redis;
pub mod rest;
pub mod strangers;
pub mod tls;
pub mod uplink;

pub use build_info::BuildInfo;
pub use chain::chain;
