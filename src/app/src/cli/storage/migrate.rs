//! `storage migrate`: converts the filers' tables to a collation in which `"a "` and `"a"` are different keys.
//!
//! Each table is converted by one atomic statement, and the remaining work is read from the schema, so a new run resumes an
//! interrupted one.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use mysql_async::Conn;
use mysql_async::prelude::Queryable as _;
use quorate_seaweedfs::store::COLLATION;
use serde_json::json;
use tokio::time::timeout;

use super::filer_config::{FILE_NAME, StoreConfig, locate};
use crate::cli::global::Global;
use crate::lab::filer_dir;
use crate::output::{Console, Exit, Problem};

/// For logging in and listing the tables.
const INSPECT_TIMEOUT: Duration = Duration::from_secs(60);
/// Requests for a bucket queue behind an `ALTER TABLE` that waits for its lock.
const LOCK_WAIT_SECONDS: u32 = 5;

#[derive(Debug, Args)]
pub(super) struct MigrateOptions {
    /// A filer's configuration, which names the database and its account [default: the lab's, or where `weed` looks for filer.toml]
    #[arg(long, value_name = "FILE")]
    filer_config: Option<PathBuf>,
    /// List the tables that need converting, and change nothing
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn migrate(console: Console, global: &Global, options: MigrateOptions) -> anyhow::Result<Exit> {
    let file = match options.filer_config {
        Some(file) => Some(file),
        None => filer_dir(global.lab.as_deref())?.map(|dir| dir.join(FILE_NAME)),
    };
    let config = StoreConfig::load(file.or_else(|| locate(&[])).as_deref())?.ok_or_else(|| {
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
            convert(&mut connection, table).await?;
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
    Ok(if check_template(console, &config) {
        Exit::Ok
    } else {
        Exit::Degraded
    })
}

/// Warns at a filer's start if its store needs this command. The filer itself reports a database that it cannot reach.
pub(super) async fn remind(console: Console, config: &StoreConfig) {
    check_template(console, config);
    if let Ok((_, tables)) = inspect(config).await
        && !tables.is_empty()
    {
        console.remark(format_args!(
            "filer store: in {} tables, keys that differ only in trailing spaces overwrite each other; run `quorate storage migrate`",
            tables.len()
        ));
    }
}

/// Returns whether the tables of new buckets get the right collation, and warns if not.
fn check_template(console: Console, config: &StoreConfig) -> bool {
    let is_current = config.create_table.to_lowercase().contains(COLLATION);
    if !is_current {
        console.remark(format_args!(
            "filer store: new buckets will ignore trailing spaces in keys; set COLLATE={COLLATION} in `createTable` of every \
             filer.toml, restart the filers, and run `quorate storage migrate`"
        ));
    }
    is_current
}

/// Connects, and lists the filers' tables that have another collation, with their estimated row counts.
async fn inspect(config: &StoreConfig) -> anyhow::Result<(Conn, Vec<(String, u64)>)> {
    let sql = format!(
        "SELECT table_name, COALESCE(table_rows, 0) FROM information_schema.tables \
         WHERE table_schema = DATABASE() AND table_type = 'BASE TABLE' AND table_name IN ( \
           SELECT table_name FROM information_schema.columns \
           WHERE table_schema = DATABASE() AND column_name IN ('dirhash', 'name', 'directory', 'meta') \
           GROUP BY table_name HAVING COUNT(*) = 4 AND SUM(collation_name <> '{COLLATION}') > 0) \
         ORDER BY table_name"
    );
    let inspecting = async {
        let mut connection = Conn::new(config.options()).await?;
        let tables = connection.query(sql).await?;
        anyhow::Ok((connection, tables))
    };
    timeout(INSPECT_TIMEOUT, inspecting).await?
}

async fn convert(connection: &mut Conn, table: &str) -> Result<(), Problem> {
    let sql = format!(
        "ALTER TABLE IF EXISTS `{}` WAIT {LOCK_WAIT_SECONDS} CONVERT TO CHARACTER SET utf8mb4 COLLATE {COLLATION}",
        table.replace('`', "``")
    );
    connection.query_drop(sql).await.map_err(|error| {
        Problem::new(
            format!("filer store: cannot convert table {table:?}"),
            "run the command again; it skips the tables that are already converted",
        )
        .because(error)
    })
}
