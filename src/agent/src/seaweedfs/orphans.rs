//! Restores missing directory rows, so that their objects appear in listings again. A filer without [the protection
//! against concurrent uploads](super::directory_deletes) can delete a directory that is not empty.

use std::io;
use std::time::Duration;

use mysql_async::prelude::Queryable as _;
use mysql_async::{Conn, Error};
use quorate_api::clock::Clock;
use quorate_sql::quote::identifier;
use tokio::time::{sleep, timeout};

use super::directory::Directory;
use super::filer_config::StoreConfig;

const SEARCH_EVERY: Duration = Duration::from_hours(24);
const RETRY_AFTER: Duration = Duration::from_secs(30);
/// Directories per query, and the pause that leaves the database to the applications.
const PAGE: usize = 200;
const PAGE_PAUSE: Duration = Duration::from_millis(50);
const PAGE_TIMEOUT: Duration = Duration::from_secs(120);
/// Selects the buckets that have a table.
const BUCKETS: &str = "SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE() \
    AND CAST(table_name AS BINARY) IN (SELECT CAST(name AS BINARY) FROM filemeta WHERE directory = '/buckets')";

/// Searches at the start of a filer, and then daily.
pub(super) async fn run(config: &StoreConfig) {
    loop {
        let result = search(config).await;
        if let Err(error) = &result {
            tracing::info!("filer store: the search for unlisted objects will be repeated: {error}");
        }
        sleep(if result.is_ok() { SEARCH_EVERY } else { RETRY_AFTER }).await;
    }
}

async fn search(config: &StoreConfig) -> Result<(), Error> {
    let mut connection = with_timeout(Conn::new(config.options())).await?;
    let buckets: Vec<String> = with_timeout(connection.query(BUCKETS)).await?;
    for bucket in buckets {
        let mut next = Some(i64::MIN);
        while let Some(from) = next {
            next = with_timeout(repair_page(&mut connection, &bucket, from)).await?;
            sleep(PAGE_PAUSE).await;
        }
    }
    with_timeout(connection.disconnect()).await
}

/// Checks the directories whose hash is at least `from`. Returns where the next page starts.
async fn repair_page(connection: &mut Conn, bucket: &str, from: i64) -> Result<Option<i64>, Error> {
    let table = identifier(bucket);
    let sql = format!(
        "SELECT dirhash, (SELECT directory FROM {table} child WHERE child.dirhash = page.dirhash LIMIT 1) \
         FROM (SELECT DISTINCT dirhash FROM {table} WHERE dirhash >= {from} ORDER BY dirhash LIMIT {PAGE}) page ORDER BY dirhash"
    );
    let page: Vec<(i64, Option<String>)> = connection.query(sql).await?;
    let directories = Vec::from_iter(
        page.iter()
            .filter_map(|(_, path)| Directory::new(bucket, path.as_ref()?)),
    );
    if !directories.is_empty()
        && connection
            .query_first::<u64, _>(Directory::select_all(&directories))
            .await?
            .is_none()
    {
        for directory in &directories {
            restore_path(connection, directory).await?;
        }
    }
    Ok(page.get(PAGE - 1).and_then(|(last, _)| last.checked_add(1)))
}

async fn restore_path(connection: &mut Conn, lowest: &Directory) -> Result<(), Error> {
    let object: Option<u8> = connection.query_first(lowest.select_object_in_path()).await?;
    if object.is_some() {
        return Ok(());
    }
    for directory in lowest.with_ancestors() {
        connection.query_drop(directory.restore(Clock.unix())).await?;
        if connection.affected_rows() > 0 {
            tracing::warn!(
                ?directory,
                "filer store: restored a missing directory, whose objects were in no listing"
            );
        }
    }
    Ok(())
}

async fn with_timeout<T>(work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    timeout(PAGE_TIMEOUT, work).await.map_err(io::Error::from)?
}
