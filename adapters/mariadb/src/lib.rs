//! MariaDB: observe and act, without policy.
//!
//! Everything that touches a `mariadbd` is here: creating its data directory, its configuration, its process, and the SQL of
//! each verb of the failover protocol. *When* a verb is used is decided by the supervisors; the agent calls it.
//!
//! ```text
//!  binaries ─► install ─► config ─► process ──► connect ─► observe ─► Facts
//!  (version)   (datadir)  (my.cnf)  (child,        │
//!                                    SIGKILL)      ├─► act::{salvage, attach, stop_receiving, drain, arm,
//!                                                  │         write_epoch_row, open_writes, freeze}
//!                                                  ├─► probe  (write probes)
//!                                                  └─► doctor (findings)
//!  backup: a running server's data, copied into another node's directory
//!  parse: binlog and relay-log files, read without a server
//!  local: what the server logged for itself, and whether that left its data as they were
//!  raw: a command whose answer is a stream
//!  tail: the end of a dead server's binlog, cut where the others' ends
//!  schedule: which scheduled events are enabled, from one primary to the next
//! ```
//!
//! Three rules hold everywhere. Every call takes a limit and keeps to it. A statement that passes its limit is abandoned and
//! never killed, since killing a commit that waits for an acknowledgement confirms it. And a server that may have
//! waiting commits is stopped by SIGKILL only.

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
pub use observe::{Facts, Replication, ReplicationError, SemiSync, observe};
pub use relay_logs::RelayLogs;
pub use session::Session;
