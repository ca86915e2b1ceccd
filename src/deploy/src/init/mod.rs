//! `quorate init`: generates the configuration, credentials and systemd units of every host from one file.
//!
//! ```text
//!   hosts.yaml (settings) ─► secrets/      generated once, then kept
//!                         ─► hosts/HOST/   one component per role, and the script that installs them
//! ```

mod backup;
mod component;
mod folder;
mod host;
mod listeners;
mod redis;
mod roles;
mod router;
mod seaweedfs;
mod secrets;
mod settings;
mod validate;

pub use folder::{Generated, generate, write_example};
pub use settings::FILE;
