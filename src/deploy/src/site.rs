//! The one description of a site, from which every role's configuration is built.
//!
//! ```text
//!   hosts.yaml   + hosts.lock    ─┐
//!   quorate.yaml + quorate.lock  ─┼─► Site ─► roles: one typed configuration each ─► systemd | Kubernetes | lab
//!   the options of `lab up`      ─┘
//! ```
//!
//! Each input decides names, addresses and paths. [`roles`] decides what the processes are told, in the same way for all
//! three. The [`lock`] file has the settings that must stay as they were at the first install.

pub mod accounts;
mod clusters;
pub mod hosts_yaml;
pub mod lock;
mod members;
mod model;
pub mod quorate_yaml;
pub mod roles;

pub use clusters::{MariadbCluster, MariadbNode, RedisCluster, SeaweedfsCluster};
pub(crate) use members::reachable;
pub use members::{Backup, Member, MissingSecret, RedisListener, Router, S3Listener, Secret, Supervisor};
pub use model::Site;
