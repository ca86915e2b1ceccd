//! The MariaDB adapter: observations and actions, without policy.
//!
//! Everything that touches a `mariadbd` is here: its data directory, configuration and process, and the SQL of each
//! action of the failover protocol. The supervisors decide *when* an action runs, and the agent calls it.
//!
//! ```text
//!  binaries ─► install ─► config ─► process ──► connect ─► observe ─► Observation
//!  (version)   (datadir)  (my.cnf)  (child,        │
//!                                    SIGKILL)      ├─► act::{salvage, attach, stop_receiving, drain, arm_semi_sync,
//!                                                  │         write_epoch_row, open_writes, freeze}
//!                                                  ├─► probe  (write probes)
//!                                                  └─► doctor (findings)
//!  backup: copies a running server's data into another node's directory
//!  parse: reads binlog and relay log files without a server
//!  local: checks whether transactions in the local GTID domain changed data
//!  raw: sends a command whose reply is a stream
//!  tail: truncates a stopped server's binlog to the position that the other nodes have
//!  schedule: carries the enabled scheduled events from one primary to the next
//! ```
//!
//! Three rules apply throughout. Every call has a timeout. A statement that times out is abandoned but never killed, because
//! killing a commit that is waiting for an acknowledgement completes it. A server that may have waiting commits is stopped only
//! by SIGKILL (I13 in docs/protocol.md).

pub mod accounts;
pub mod act;
pub mod active_binlog;
pub mod applier;
pub mod archive;
pub mod backup;
pub mod binaries;
pub mod config;
mod connect;
pub mod contract;
pub mod doctor;
mod durable;
mod error;
pub mod filters;
pub mod identity;
pub mod install;
mod layout;
mod local;
pub mod locks;
pub mod memory_tables;
pub mod metadata_locks;
mod observe;
mod own_tables;
mod owner;
pub mod parse;
pub mod probe;
pub mod process;
pub mod raw;
mod relay_logs;
pub mod rotated;
mod row_locks;
pub mod schedule;
pub mod secrets;
pub mod seed;
mod session;
mod sql;
pub mod tail;
pub mod visibility;

pub use connect::Connector;
pub use error::SqlError;
pub use layout::Layout;
pub use local::{LOCAL_LOG_FILE, LocalLog};
pub use observe::{Observation, Replication, SemiSync, ThreadError, observe};
pub use relay_logs::RelayLogs;
pub use session::Session;
