//! The parts of the router that all protocols share: configuration, the epoch state machine, connection tracking,
//! holding, limits and links.
//!
//! `handover` passes the listening sockets to a new router process; it is unrelated to a primary's handover.

pub mod balance;
pub mod client_tls;
pub mod config;
pub mod connection_limit;
pub mod connections;
pub mod driver;
mod error;
pub mod fleet_metrics;
pub mod handover;
pub mod hold;
mod labelled;
pub mod links;
pub mod listener;
pub mod machine;
pub mod metrics;
pub mod outcomes;
pub mod route;
pub(crate) mod session_metrics;
pub mod socket;
pub mod state_file;

pub use config::Config;
pub use error::Error;
