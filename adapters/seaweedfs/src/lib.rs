//! The SeaweedFS client over gRPC: reads the topology ([`Client::poll_topology`]) and executes repair steps
//! ([`Client::execute_all`]).
//!
//! The messages are SeaweedFS's own, declared in `messages.rs` with only the needed fields; since 3.55, fields have
//! only been added. This crate plans nothing. It verifies that a new copy is complete before it counts, and that the
//! remaining copies are complete before one is quarantined.

mod address;
mod call;
mod checks;
mod chunks;
mod client;
mod cluster_status;
mod comparison;
mod digest;
mod error;
mod filer;
mod index;
mod indexes;
mod leftovers;
mod limits;
mod lock;
mod masters;
mod members;
mod messages;
mod notices;
mod one_machine;
mod policies;
mod pool;
mod refusal;
mod replicas;
mod round;
mod rules;
mod scrub;
mod steps;
pub mod store;
mod tls;
mod unmounted;
mod walk;
mod watch;
mod window;

pub use address::{grpc_address, http_address};
pub use client::Client;
pub use cluster_status::{StatusClient, named_data_dir, named_folders, named_masters, named_peers, named_values};
pub use error::Error;
pub use lock::Lock;
pub use members::probe_silence;
pub use notices::{Notice, Notices};
pub use one_machine::ONE_MACHINE_ENV;
pub use round::Round;
pub use tls::{Tls, security};
