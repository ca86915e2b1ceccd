//! The syncer, which runs beside one Triton and makes it serve what the registry orders.
//!
//! `state` makes the decisions, without IO. Four loops act on them, so that a slow step never delays the others:
//!
//! | module | job |
//! |---|---|
//! | `observer` | polls Triton's index, which readiness follows |
//! | `reporter` | exchanges a report for orders |
//! | `downloader` | stores the ordered versions on disk |
//! | `loader` | loads and unloads models, and runs the `trial` of a rollout |
//!
//! Orders and files are kept in the `repository`, so a restarted Triton needs neither the registry nor the data tier.

mod config;
mod context;
mod downloader;
mod loader;
mod observer;
mod reporter;
mod repository;
mod service;
pub(crate) mod state;
#[cfg(test)]
mod state_test;
mod trial;

pub use config::Config;
pub use service::run;
