//! `storage`: runs, checks and repairs SeaweedFS.

mod migrate;
mod policy;
mod repair;
mod security;
mod serve;
mod survey;
mod target;

use clap::{Args, Subcommand};
use quorate_api::BuildInfo;
use quorate_output::{Console, Exit};

use super::global::Global;

/// SeaweedFS.
#[derive(Debug, Args)]
pub(crate) struct StorageOptions {
    #[command(subcommand)]
    verb: StorageVerb,
}

#[derive(Debug, Subcommand)]
enum StorageVerb {
    /// Check that every volume has its copies and that any one server can fail; changes nothing
    Check(survey::CheckOptions),
    /// Replace missing and damaged copies, rarest first, and unmount surplus ones
    #[command(visible_alias = "fix")]
    Repair(repair::RepairOptions),
    /// Verify the checksums of all objects
    Scrub(repair::JobOptions),
    /// Move all volumes off a volume server
    Drain(repair::DrainOptions),
    /// List or set the target and minimum number of copies of buckets
    Policy(policy::PolicyOptions),
    /// Convert the filers' MariaDB tables so that keys with trailing spaces are distinct; run it again to resume
    Migrate(migrate::MigrateOptions),
    /// Print a server's security.toml: mutual TLS with certificates from `quorate pki`
    Security(security::SecurityOptions),
    /// Run a server: when it freezes, it is killed and started again
    Serve(Box<serve::ServeOptions>),
}

/// Runs the subcommand.
pub(crate) async fn run(
    console: Console,
    global: &Global,
    options: StorageOptions,
    build: BuildInfo,
) -> anyhow::Result<Exit> {
    match options.verb {
        StorageVerb::Check(options) => survey::check(console, global, options).await,
        StorageVerb::Security(options) => security::print(console, options),
        StorageVerb::Repair(options) => Box::pin(repair::repair(console, global, options)).await,
        StorageVerb::Scrub(options) => Box::pin(repair::scrub(console, global, options)).await,
        StorageVerb::Drain(options) => Box::pin(repair::drain(console, global, options)).await,
        StorageVerb::Policy(options) => Box::pin(policy::policy(console, global, options)).await,
        StorageVerb::Migrate(options) => migrate::migrate(console, global, options).await,
        StorageVerb::Serve(options) => serve::serve(*options, build).await,
    }
}
