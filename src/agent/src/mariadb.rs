//! The MariaDB agent: its state machine, the server process, the proxy, replication and rebuilds.

pub(crate) mod adopt;
pub(crate) mod config;
pub(crate) mod durability;
pub(crate) mod feed;
pub mod machine;
pub(crate) mod memory_tables;
pub(crate) mod prepare;
pub(crate) mod proxy;
pub(crate) mod rebuild;
pub(crate) mod run;
pub(crate) mod server;
pub(crate) mod shell;
pub(crate) mod tuning;
