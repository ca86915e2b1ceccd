//! Redis Cluster and Valkey, node by node.
//!
//! [`Client::look`] walks from any address to all nodes and says what each of them answers; [`Client::carry_out`] does one step.
//! There is no policy here: what a sight means, and what follows from it, is the planner's matter. The cluster mode of the client
//! library is not used: it would follow redirections and hide which node has said what.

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
