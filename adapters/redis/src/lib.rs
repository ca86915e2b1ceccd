//! A node-by-node client for Redis Cluster and Valkey.
//!
//! [`Client::look`] discovers all nodes from any address and returns an observation of each; [`Client::carry_out`]
//! executes one step. This crate has no policy: the planner interprets the observations. The client library's cluster
//! mode is not used, because it would follow redirections and hide which node sent a reply.

mod act;
mod answers;
mod application;
mod backup;
mod bar;
mod claim;
mod client;
mod conflicts;
mod duplicates;
mod error;
mod home;
mod keyspace;
mod line;
mod look;
mod mover;
mod orphans;
mod parse;
mod peer;
mod probe;
mod promote;
mod rdb;
mod stalled;
mod tls;

pub use act::PAUSE_MAX;
pub use answers::{Answers, witnesses};
pub use application::Application;
pub use backup::Backup;
pub use client::{Account, Client};
pub use conflicts::Conflicts;
pub use error::{AskError, ParseError, StepError, TlsError};
pub use home::{Checkpoint, Checkpoints, Divergence, Home, LogEnd};
pub use keyspace::{DumpedKey, Keyspace};
pub use mover::{Footprint, Memory, Mover};
pub use peer::sync::SyncStatus;
pub use peer::{About, Acknowledgements, Peer, Protection, WritePosition};
pub use probe::{Parent, WriteRefusal};
pub use tls::Tls;
