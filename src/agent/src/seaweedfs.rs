//! The SeaweedFS agent: runs one `weed` process, and keeps it from stalling the others.
//!
//! A volume server that is frozen (stopped by a signal) keeps its connections open: writes through it wait for up to
//! two minutes, and the master considers it healthy for 80 seconds. The agent therefore kills and restarts it, which
//! loses nothing that has reached the kernel. `timeouts` and `relay` close connections to lost machines, `masters` and
//! `members` those to unresponsive servers. Before a planned stop, `drain` moves the S3 routers away from a gateway or
//! filer.

mod blocklist;
mod command_line;
pub mod decision;
mod directory;
mod directory_deletes;
mod directory_watch;
mod drain;
mod durability;
pub mod filer_config;
mod filer_fence;
pub mod filer_schema;
mod fsync;
mod gateway;
mod growth;
mod kept;
mod leftovers;
mod masters;
mod members;
mod orphans;
mod relay;
mod restarts;
mod run;
mod sockets;
mod status;
mod store_proxy;
mod store_wire;
mod subdirectory;
mod synchronous;
mod table_drops;
mod timeouts;
mod torn;
mod unmounted;

pub use run::{Options, serve};
