//! Turns the description of a site into a running deployment.
//!
//! ```text
//!   hosts.yaml   ─┐          ┌─► hosts        configuration, credentials and systemd units of each host
//!                 ├─► site ──┤
//!   quorate.yaml ─┘          └─► kubernetes   the tier's and the platform's objects ─► install   checks, install, upgrade
//! ```
//!
//! Start reading at [`site`]. [`config`] reads these files and those of the roles. [`redis_cluster`] and [`restore`] give a
//! new tier its first state. [`redis_conf`] and [`weed`] describe the servers for hosts, Kubernetes and the lab.
//! [`secrets`] has the passwords and their rotations, and [`accounts`] creates the applications' users.

pub mod accounts;
pub mod config;
pub mod credentials;
pub mod hosts;
pub mod install;
pub mod kubernetes;
pub mod redis_cluster;
pub mod redis_conf;
pub mod restore;
pub mod secrets;
mod server_settings;
pub mod site;
pub mod support;
pub mod weed;
