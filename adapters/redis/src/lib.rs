//! A node-by-node client for Redis Cluster and Valkey.
//!
//! [`Client::poll`] discovers all nodes from any address and returns an observation of each; [`Client::execute`]
//! executes one step. This crate has no policy: the planner interprets the observations. The client library's cluster
//! mode is not used, because it would follow redirections and hide which node sent a reply.
//!
//! `bar` excludes a replica from promotion, `claim` changes slot ownership without moving keys, `orphans` finds
//! stranded keys, and `uncoded` identifies `ERR` replies by their text.

mod account;
mod act;
mod application;
mod backup;
mod bar;
mod claim;
mod client;
mod conflict_counts;
mod conflicts;
mod data_dir;
mod duplicates;
mod error;
mod keyspace;
mod mover;
mod node_connection;
mod orphans;
mod parse;
mod peer;
mod poll;
mod poll_replies;
mod probe;
mod promote;
mod rdb;
mod stalled;
mod timeouts;
mod tls;
mod uncoded;

pub use account::Account;
pub use application::Application;
pub use backup::Backup;
pub use client::Client;
pub use conflict_counts::Conflicts;
pub use data_dir::{AofEnd, Checkpoint, Checkpoints, DataDir, Divergence, Saved};
pub use error::{NodeQueryError, ParseError, StepError, TlsError};
pub use keyspace::{ACCOUNT_MARKER, DumpedKey, Keyspace};
pub use mover::{Footprint, Memory, SlotMigrator};
pub use peer::sync::SyncStatus;
pub use peer::{Acknowledgements, Peer, ReplicaRequirement, ServerInfo, WritePosition};
pub use poll_replies::{PollReplies, sample_nodes};
pub use probe::{AgentPresence, WriteRefusal};
pub use timeouts::PAUSE_MAX;
pub use tls::Tls;
