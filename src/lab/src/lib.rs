//! All of Quorate on one machine, with real servers: for evaluation, tests and failure drills.
//!
//! ```text
//!  quorate lab up ──► create: folder, certificates, secrets, one configuration per process
//!        │
//!        └─ starts ─► runner (a separate process) ─ starts and restarts ─► supervise ×3, agent ×N, route ×1
//!                        │                                                        └─► mariadbd
//!                        └─ maintains DIR/lab.json: addresses and pids
//! ```
//!
//! Every process belongs to a named host (`hosts`), so that a fault can hit all processes of a host at once.
//!
//! Everything else (`status`, `down`, `kill`, `freeze`, the demo, tests) reads `lab.json`. A process is signalled only
//! if its command line shows that it belongs to this lab (`process`).

mod accounts;
mod addresses;
mod agents;
mod backup;
mod check;
mod configs;
mod create;
mod database;
pub mod demo;
mod dir;
mod down;
mod faults;
mod form;
mod hosts;
pub(crate) mod inventory;
mod layout;
mod logs;
mod options;
mod platform;
mod ports;
pub(crate) mod process;
mod redis;
mod restore;
pub mod runner;
mod seaweedfs;
mod show;
mod site;
mod spec;
mod targets;
mod up;

pub use dir::LabDir;
pub use down::{DownOptions, down};
pub use faults::{Fault, KillScope, Target, inject_fault};
pub use inventory::Inventory;
pub use options::UpOptions;
pub use show::show;
pub use targets::{filer_dir, redis_servers, redis_tls, seaweedfs_access};
pub use up::{Until, up};
