//! The shell scripts and the bundle, run with a temporary home and a restricted PATH.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on stops")]

mod bundle;
mod machine;
mod offline;
mod server_versions;
mod setup;
