//! `storage migrate`: converts the filers' tables to a collation in which `"a "` and `"a"` are different keys.
//!
//! Each table is converted by one atomic statement, and the remaining work is read from the schema, so a new run resumes an
//! interrupted one.

use std::path::PathBuf;

use clap::Args;
use quorate_agent::seaweedfs::filer_config::{FILE_NAME, StoreConfig, StoreConfigError, locate};
use quorate_agent::seaweedfs::filer_schema::{convert, inspect, template_warning};
use quorate_lab::filer_dir;
use quorate_output::{Console, Exit, Problem};
use quorate_seaweedfs::store::COLLATION;
use serde_json::json;

use crate::global::Global;

#[derive(Debug, Args)]
pub(super) struct MigrateOptions {
    /// A filer's configuration, which names the database and its account [default: the lab's, or where `weed` looks for filer.toml]
    #[arg(long, value_name = "FILE")]
    filer_config: Option<PathBuf>,
    /// The lab's SeaweedFS cluster, if it has several
    #[arg(long, value_name = "NAME", conflicts_with = "filer_config")]
    cluster: Option<String>,
    /// List the tables that need converting, and change nothing
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn migrate(console: Console, global: &Global, options: MigrateOptions) -> anyhow::Result<Exit> {
    let file = match options.filer_config {
        Some(file) => Some(file),
        None => filer_dir(global.lab.as_deref(), options.cluster.as_deref())?.map(|dir| dir.join(FILE_NAME)),
    };
    let config = StoreConfig::load(file.or_else(|| locate(&[])).as_deref()).map_err(|error| {
        let exit = match error {
            StoreConfigError::Read(..) => Exit::Failure,
            StoreConfigError::Invalid(..) => Exit::Usage,
        };
        Problem::new("filer store: cannot load its settings", "")
            .exiting(exit)
            .because(error)
    })?;
    let config = config.ok_or_else(|| {
        Problem::usage(
            "filer store: found no filer.toml with an enabled [mysql2] section",
            "run this command beside a filer, or pass --filer-config",
        )
    })?;
    let (mut connection, tables) = inspect(&config).await.map_err(|error| {
        let what = format!("filer store: cannot list the tables at {}:{}", config.host, config.port);
        Problem::new(what, "check the router, and [mysql2] in filer.toml").because(error)
    })?;
    for (nth, (table, rows)) in (1..).zip(&tables) {
        console.remark(format_args!(
            "table {nth} of {}: {table:?}, about {rows} rows",
            tables.len()
        ));
        if !options.dry_run {
            convert(&mut connection, table).await.map_err(|error| {
                Problem::new(
                    format!("filer store: cannot convert table {table:?}"),
                    "run the command again; it skips the tables that are already converted",
                )
                .because(error)
            })?;
        }
    }
    connection.disconnect().await?;
    if console.json {
        let names: Vec<&String> = tables.iter().map(|(name, _)| name).collect();
        console.document(&json!({"tables": names, "dry_run": options.dry_run}))?;
    } else {
        let verb = if options.dry_run { "to convert" } else { "converted" };
        console.line(format_args!("tables {verb} to {COLLATION}: {}", tables.len()));
    }
    let Some(warning) = template_warning(&config) else {
        return Ok(Exit::Ok);
    };
    console.remark(warning);
    Ok(Exit::Degraded)
}
