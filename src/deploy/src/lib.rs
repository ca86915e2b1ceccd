//! Turns the description of a site into a running deployment.
//!
//! ```text
//!   hosts.yaml   ─► init       configuration, credentials and systemd units of each host
//!   quorate.yaml ─► manifests  the tier's and the platform's objects ─► kubernetes   install, upgrade, uninstall
//! ```
//!
//! [`config`] reads these files and those of the roles. [`redis_cluster`] and [`restore`] give a new tier its first state.
//! [`redis_conf`] and [`weed`] describe the servers for hosts, Kubernetes and the lab.

pub mod config;
pub mod credentials;
pub mod init;
pub mod kubernetes;
pub mod manifests;
mod platform;
pub mod redis_cluster;
pub mod redis_conf;
pub mod restore;
mod server_settings;
pub mod support;
pub mod weed;
