//! `lab demo`: loses a host under load, and checks that no acknowledged write is lost.
//!
//! `host_loss` runs writers for `mariadb`, `redis` and `seaweedfs` at once. They write through the router as any
//! application would, record each outcome, and read everything back while the host is still off. With `--model`, the
//! demo shows the inference `platform` instead. The output fits one `screen` and ends with the `summary`; `--verbose`
//! or a failure adds the details.

mod account;
mod bucket;
mod health;
mod host_loss;
mod inference;
mod load;
mod mariadb;
mod options;
mod platform;
mod redis;
mod run;
mod screen;
mod seaweedfs;
mod session;
mod summary;
mod victim;

pub use options::DemoOptions;
pub use run::demo;
