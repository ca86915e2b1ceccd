//! SeaweedFS over gRPC: what the masters know ([`Client::look`]), and the steps that mend it ([`Client::carry_out_all`]).
//!
//! The messages are SeaweedFS's own, written by hand with the fields that are needed (`messages.rs`): from 3.55 on fields were only added.
//! Nothing here decides anything; what it checks is that a copy has everything before it counts, and before another one is put aside.

mod address;
mod call;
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
mod lock;
mod masters;
mod members;
mod messages;
mod notices;
mod one_machine;
mod policies;
mod pool;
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
pub use cluster_status::{StatusClient, named_folders, named_home, named_masters, named_peers, named_values};
pub use error::Error;
pub use lock::Lock;
pub use members::probe_silence;
pub use notices::{Notice, Notices};
pub use one_machine::ONE_MACHINE_ENV;
pub use round::Round;
pub use tls::{Tls, security};
