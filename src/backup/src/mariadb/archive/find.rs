//! Searches the archive for statements that destroyed data.

use std::collections::VecDeque;
use std::path::Path;

use futures_util::TryStreamExt as _;
use quorate_model::UnixMillis;
use quorate_model::mariadb::Gtid;
use serde::{Deserialize, Serialize};

use super::chain::Chain;
use super::events::{ChangeKind, Removal};
use super::segment::{Scanner, blocking, downloads, locate_all};
use crate::mariadb::restore::STAGING_PREFIX;
use crate::repository::Lineage;
use crate::{Progress, Result};

/// The segments that are located at a time: about a day of them.
const SEGMENTS_PER_LISTING: usize = 20_000;

/// What to list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Filter {
    /// Omit changes known to be earlier.
    pub since: Option<UnixMillis>,
    /// Omit changes known to be later.
    pub until: Option<UnixMillis>,
    /// The rows that one transaction must delete or update in a table.
    pub min_rows: u64,
    /// The maximum number of changes.
    pub limit: usize,
}

/// A destructive change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The heartbeat before it. A restore to this time excludes the change.
    pub time: UnixMillis,
    /// Its transaction.
    pub gtid: Gtid,
    /// The previous transaction. A restore to this GTID has everything before the change.
    pub before: Gtid,
    /// What it did.
    pub kind: ChangeKind,
    /// The table's database for changed rows, otherwise the session's default database.
    pub schema: String,
    /// The start of the statement, without control characters.
    pub statement: String,
    /// The deleted or updated rows, if they were logged in row format.
    pub rows: Option<u64>,
}

/// The result of [`find`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The newest matches, oldest first.
    pub changes: Vec<Change>,
    /// Whether there are older matches.
    pub truncated: bool,
}

/// Reads the archive backwards until it has enough matches.
pub async fn find(
    lineage: &Lineage,
    cluster: &str,
    filter: &Filter,
    spool_dir: &Path,
    progress: &Progress,
) -> Result<Found> {
    let filter = *filter;
    let mut segments = Chain::load(lineage, cluster).await?.segments;
    segments.retain(|segment| {
        filter.since.is_none_or(|since| segment.to >= since) && filter.until.is_none_or(|until| segment.from <= until)
    });
    let mut changes: Vec<Change> = Vec::new();
    while changes.len() <= filter.limit && !segments.is_empty() {
        let newest = segments.split_off(segments.len().saturating_sub(SEGMENTS_PER_LISTING));
        let mut files = locate_all(lineage, cluster, &newest).await?;
        files.reverse();
        progress.step(format!("searching the binlogs of {cluster}"));
        let mut scanners = downloads(lineage, files, spool_dir, progress);
        while changes.len() <= filter.limit
            && let Some(scanner) = scanners.try_next().await?
        {
            let mut older = blocking(move || search(scanner, filter)).await?;
            // Segments can overlap.
            older.retain(|change| changes.iter().all(|newer| newer.gtid != change.gtid));
            changes.extend(older.into_iter().rev());
        }
    }
    let truncated = changes.len() > filter.limit;
    changes.truncate(filter.limit);
    changes.reverse();
    Ok(Found { changes, truncated })
}

/// The last matches of one segment: at most one more than the limit.
fn search(mut scanner: Scanner, filter: Filter) -> Result<VecDeque<Change>> {
    scanner.with_removals = true;
    let mut changes = VecDeque::new();
    while let Some(entry) = scanner.read()? {
        if filter.until.is_some_and(|until| scanner.clock > until) {
            break;
        }
        if entry
            .heartbeat
            .zip(filter.since)
            .is_some_and(|(beat, since)| beat < since)
        {
            changes.clear();
        }
        for Removal {
            kind,
            schema,
            statement,
            rows,
        } in entry.summary.removals()
        {
            // Restores drop their own staging schemas.
            let is_own = statement.contains(STAGING_PREFIX) && !statement.starts_with("RENAME");
            if is_own || rows.is_some_and(|rows| rows < filter.min_rows) {
                continue;
            }
            if changes.len() > filter.limit {
                changes.pop_front();
            }
            changes.push_back(Change {
                time: scanner.clock,
                gtid: entry.transaction.gtid,
                before: entry.previous,
                kind,
                schema,
                statement,
                rows,
            });
        }
    }
    Ok(changes)
}
