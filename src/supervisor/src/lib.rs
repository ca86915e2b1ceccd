//! The loop that observes, plans, audits, commits and acts.
//!
//! ```text
//!   agents, routers ──link──► ┌────────────────── supervisor ───────────────────┐
//!   other supervisors ─link─► │ links ─events─► core (owns the Machine) ─effects─► links │
//!   operators ──HTTPS──► rest │ rest ──requests──►   ▲ │                        │
//!                             │        state, leadership│ ▼ proposals            │
//!                             └──────────────── quorate-raft ───────────────────┘
//! ```
//!
//! MariaDB's decisions are in [`machine`]; those of [`redis`] and [`seaweedfs`] are controllers of the [`runner`].
//! None of them has IO; the rest carries events in and effects out. Start there, then [`run`].

pub mod config;
pub mod machine;
pub mod redis;
pub mod rest;
pub mod runner;
pub mod seaweedfs;

mod backup;
mod builds;
mod certificates;
mod core;
mod engines;
mod error;
mod group;
mod lanes;
mod link;
mod metric;
mod pods;
mod run;
mod stragglers;
mod tier;
mod traces;

pub use config::Config;
pub use error::Error;
pub use run::{run, run_with_build};
