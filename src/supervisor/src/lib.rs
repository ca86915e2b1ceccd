//! The supervisor: a control loop that observes, plans, audits, commits and acts.
//!
//! ```text
//!   agents, routers ──link──► ┌────────────────── supervisor ───────────────────┐
//!   other supervisors ─link─► │ links ─events─► core (owns the Machine) ─effects─► links │
//!   operators ──HTTPS──► rest │ rest ──requests──►   ▲ │                        │
//!                             │        state, leadership│ ▼ proposals            │
//!                             └──────────────── quorate-raft ───────────────────┘
//! ```
//!
//! MariaDB's decisions are in [`mariadb::machine`]; those of [`redis`] and [`seaweedfs`] are controllers of the
//! [`runner`]. None of them does IO; the other modules deliver their events and execute their effects. Start with the
//! decisions, then read [`run`]. `core` in the diagram is the main event loop.

pub mod config;
pub mod mariadb;
pub mod redis;
pub mod rest;
pub mod runner;
mod s3_routers;
pub mod seaweedfs;

mod availability;
mod backup;
mod certificates;
mod clients;
mod clocks;
mod components;
mod engines;
mod error;
mod group;
mod inference;
mod kubernetes;
mod link;
mod metric;
mod network;
mod notify;
mod records;
mod run;
mod site;
mod stragglers;
mod tier;
mod traces;

pub use config::Config;
pub use error::Error;
pub use run::{run, run_as};
