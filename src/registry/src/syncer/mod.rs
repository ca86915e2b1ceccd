//! The syncer, which runs beside one Triton and makes it serve what the registry orders.
//!
//! `state` makes the decisions, without IO. Seven loops act on them, so that a slow step never delays the others:
//!
//! | module | job |
//! |---|---|
//! | `observer` | polls Triton's index, which readiness follows |
//! | `reporter` | exchanges a report for orders |
//! | `downloader` | stores the ordered versions on disk |
//! | `loader` | loads and unloads models, and runs the `trial` of a rollout |
//! | `watchdog` | finds models whose Python worker has died |
//! | `repair` | reloads a model that is worse here than on other pods, and has Triton restarted if that does not help |
//! | `verdict` | keeps comparing a version that has passed, until its rollout ends |
//!
//! Orders and files are kept in the `repository`, so a restarted Triton needs neither the registry nor the data tier.

mod checks;
mod config;
mod context;
mod downloader;
mod drain;
mod links;
mod loader;
mod observer;
mod probe;
mod repair;
mod reporter;
mod repository;
mod restart;
mod routers;
mod service;
pub(crate) mod state;
#[cfg(test)]
mod state_test;
mod step;
mod trial;
mod verdict;
mod watchdog;

pub use config::Config;
pub use service::run;
