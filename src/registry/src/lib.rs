//! The model registry, its client and the Triton syncer.
//!
//! ```text
//!  quorate model ──REST──► server ──router──► MariaDB (versions, pools), S3 (chunks)
//!                            ▲
//!          reports, orders,  │
//!          downloads       syncer ──gRPC──► Triton
//! ```
//!
//! A version is a [`manifest`] of content-addressed chunks. The [`server`] is stateless: it applies each report of a [`syncer`] to the
//! pure [`rollout`] state in one transaction. Every request is idempotent, and only the [`client`] retries.

mod bucket;
mod catalog;
pub mod client;
pub mod config;
mod error;
pub mod layout;
pub mod manifest;
pub mod pbtxt;
pub mod rollout;
pub mod samples;
pub mod server;
mod store;
pub mod syncer;
mod triton;
pub mod wire;

pub use config::Config;
pub use error::{Error, ErrorCode, Result};
