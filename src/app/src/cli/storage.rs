//! `storage`: SeaweedFS.

mod filer_config;
mod fsync;
mod masters;
mod members;
mod migrate;
mod policy;
mod repair;
mod security;
mod serve;
mod store_proxy;
mod survey;
mod table_drops;
mod target;

use clap::{Args, Subcommand};

use super::global::Global;
use crate::output::{Console, Exit};

/// SeaweedFS.
#[derive(Debug, Args)]
pub(crate) struct StorageOptions {
    #[command(subcommand)]
    verb: StorageVerb,
}

#[derive(Debug, Subcommand)]
enum StorageVerb {
    /// Look whether every volume has its copies, and whether a server could be lost; changes nothing
    Check(survey::CheckOptions),
    /// Make missing copies anew, rarest first, and take surplus ones out of use; nothing is deleted
    Repair(repair::RepairOptions),
    /// How many copies buckets shall have, and with how many they go on; shows them, and sets one
    Policy(policy::PolicyOptions),
    /// Convert the filers' MariaDB tables so that keys with trailing spaces are distinct; run it again to resume
    Migrate(migrate::MigrateOptions),
    /// Print a server's security.toml: mutual TLS with certificates from `quorate pki`
    Security(security::SecurityOptions),
    /// Run a server: when it freezes, it is killed and started again
    Serve(serve::ServeOptions),
}

/// Runs the verb.
pub(crate) async fn run(console: Console, global: &Global, mut options: StorageOptions) -> anyhow::Result<Exit> {
    match &mut options.verb {
        StorageVerb::Check(options) => options.target.complete(global)?,
        StorageVerb::Repair(options) => options.check.target.complete(global)?,
        StorageVerb::Policy(options) => options.target.complete(global)?,
        StorageVerb::Migrate(_) | StorageVerb::Security(_) | StorageVerb::Serve(_) => {}
    }
    match options.verb {
        StorageVerb::Check(options) => survey::check(console, options).await,
        StorageVerb::Security(options) => security::print(console, options),
        StorageVerb::Repair(options) => repair::repair(console, options).await,
        StorageVerb::Policy(options) => policy::policy(console, options).await,
        StorageVerb::Migrate(options) => migrate::migrate(console, global, options).await,
        StorageVerb::Serve(options) => serve::serve(console, options).await,
    }
}
