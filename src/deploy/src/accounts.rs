//! Gives each declared account its users, databases and buckets, and its application the variables with which to log in.
//!
//! ```text
//!   declarations + secrets ─► Plan ─► `quorate secrets apply-accounts`, beside a router ─► MariaDB, Redis, S3
//! ```
//!
//! The plan is applied by a systemd unit or a Job, and by `quorate upgrade`. The engines replicate the result. S3
//! identities are not part of it: the gateways read them from a file.

mod apply;
mod environment;
mod mariadb;
mod plan;
mod redis;
mod target;

pub use apply::{ApplyOptions, run};
pub(crate) use environment::{variable_names, variables};
pub(crate) use plan::Plan;
