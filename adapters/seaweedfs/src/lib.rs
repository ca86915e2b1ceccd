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
mod references;
mod refusal;
mod remount;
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
pub use cluster_status::{
    StatusClient, VOLUMES_SUBDIRECTORY, data_dir_from_args, directories_from_args, masters_from_args, option_values,
    peers_from_args,
};
pub use error::Error;
pub use lock::Lock;
pub use members::probe_for_hang;
pub use notices::{DrainNotice, DrainNotices};
pub use one_machine::ONE_MACHINE_ENV;
pub use references::ReferenceSearch;
pub use round::RepairRound;
pub use tls::{Tls, security_toml_text};
