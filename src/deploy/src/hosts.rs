//! `quorate init`: generates the configuration, credentials and systemd units of every host.
//!
//! ```text
//!   hosts.yaml + hosts.lock ─► Site ─► secrets/      generated once, then kept
//!                                   ─► hosts/HOST/   one component per role, and the script that installs them
//! ```

mod accounts;
mod component;
mod config_file;
mod folder;
mod host;
mod redis;
mod render;
mod roles;
mod seaweedfs;
mod secrets;
pub(crate) mod upgrade;

pub use component::{UNIT_DIR, UNIT_VARIABLE, WATCH_VARIABLE};
pub use folder::{Generated, generate, write_example};
pub(crate) use secrets::catalogue;
