//! Tests and chaos on real servers. The simulation is the crate `quorate-sim`.
//!
//! ```text
//!   lab           a real deployment on this machine, driven through the `quorate` binary
//!   nemesis       fault injection
//!   workloads     client load during the faults
//!   wire          a MySQL client that exposes every packet
//!   differ        random statements, directly and through the router
//!   compat        MariaDB's own regression suite, directly and through the router
//!   chaos         all of that at once: random faults, round after round
//!   checkers      the clients' guarantees, checked against the results
//!   redis         a Redis Cluster of any shape, with its own supervisors and router
//!   seaweedfs     the same for SeaweedFS
//!   group         the supervisors of those two
//!   standalone    Redis masters and a router without a lab
//!   setup         one retry of a set-up that timed out
//!   s3            an S3 client
//!   clients       client libraries of other languages
//!   power         power cuts that lose the page cache
//!   hosts         grey faults on hosts with their own addresses and disks
//!   keys          the clients of those two
//!   bench         benchmarks: gaps, overheads, idle costs
//! ```

pub mod agent;
pub mod bench;
pub mod chaos;
pub mod checkers;
pub mod clients;
#[cfg(feature = "compat")]
pub mod compat;
pub mod differ;
pub mod group;
pub mod hosts;
mod keys;
pub mod lab;
pub mod nemesis;
pub mod power;
mod process;
pub mod redis;
pub mod s3;
pub mod seaweedfs;
pub mod setup;
pub mod signals;
pub mod standalone;
pub mod wait;
pub mod wire;
pub mod workloads;
pub mod wrong_clock;

pub use process::free_port;
