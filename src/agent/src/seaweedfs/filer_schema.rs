//! Finds and converts filer tables whose collation ignores trailing spaces in keys.

use std::io;
use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Error};
use quorate_seaweedfs::store::COLLATION;
use quorate_sql::quote::identifier;
use tokio::time::timeout;

use super::filer_config::StoreConfig;

/// The timeout for logging in and listing the tables.
const INSPECT_TIMEOUT: Duration = Duration::from_secs(60);
/// Requests for a bucket queue behind an `ALTER TABLE` that waits for its lock.
const LOCK_WAIT_SECONDS: u32 = 5;

/// Warns at a filer's start if its store needs converting. The filer itself reports a database that it cannot reach.
pub(super) async fn warn_if_conversion_needed(config: &StoreConfig) {
    if let Some(warning) = template_warning(config) {
        tracing::warn!("{warning}");
    }
    if let Ok((_, tables)) = inspect(config).await
        && !tables.is_empty()
    {
        tracing::warn!(
            "filer store: in {} tables, keys that differ only in trailing spaces overwrite each other; run `quorate storage migrate`",
            tables.len()
        );
    }
}

/// A warning if the tables of new buckets get another collation.
#[must_use]
pub fn template_warning(config: &StoreConfig) -> Option<String> {
    (!config.create_table.to_lowercase().contains(COLLATION)).then(|| {
        format!(
            "filer store: new buckets will ignore trailing spaces in keys; set COLLATE={COLLATION} in `createTable` of every \
             filer.toml, restart the filers, and run `quorate storage migrate`"
        )
    })
}

/// Connects, and lists the filers' tables that have another collation, with their estimated row counts.
///
/// # Errors
/// If the database refuses, or does not answer in time.
pub async fn inspect(config: &StoreConfig) -> Result<(Conn, Vec<(String, u64)>), Error> {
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
        Ok((connection, tables))
    };
    timeout(INSPECT_TIMEOUT, inspecting).await.map_err(io::Error::from)?
}

/// Converts one table, atomically.
///
/// # Errors
/// If the statement fails, or does not get its lock in time.
pub async fn convert(connection: &mut Conn, table: &str) -> Result<(), Error> {
    let sql = format!(
        "ALTER TABLE IF EXISTS {} WAIT {LOCK_WAIT_SECONDS} CONVERT TO CHARACTER SET utf8mb4 COLLATE {COLLATION}",
        identifier(table)
    );
    connection.query_drop(sql).await
}
