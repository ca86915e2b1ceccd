//! The backup repository, the backup worker and restores.

pub mod config;
mod error;
pub mod files;
pub mod inspect;
pub mod mariadb;
pub mod new_tier;
mod progress;
pub mod prune;
pub mod redis;
pub mod repository;
mod s3;
mod scratch_space;
pub mod seaweedfs;
mod time;
pub mod verify;
pub mod worker;

pub use config::Config;
pub use error::{Context, Error, ErrorKind, Result};
pub use progress::{Progress, ProgressState};
pub use time::{now, rfc3339};
