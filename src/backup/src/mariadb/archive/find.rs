//! Searches the archive for statements that destroyed data.

use std::collections::VecDeque;
use std::path::Path;

use futures_util::TryStreamExt as _;
use quorate_model::UnixMillis;
use quorate_model::mariadb::Gtid;
use serde::{Deserialize, Serialize};

use super::chain::Chain;
use super::events::ChangeKind;
use super::segment::{Scanner, blocking, downloads, locate_all};
use super::store::offsets;
use crate::mariadb::restore::STAGING_PREFIX;
use crate::repository::Lineage;
use crate::{Progress, Result};

/// The segments that are located at a time: about a day of them.
const SEGMENTS_PER_LISTING: usize = 20_000;
/// The most small deletes that are listed because they may cascade.
const CASCADES_MAX: usize = 100;

/// What to list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Filter {
    /// Omit changes known to be earlier.
    pub since: Option<UnixMillis>,
    /// Omit changes known to be later.
    pub until: Option<UnixMillis>,
    /// The rows that one transaction must delete or update in a table.
    pub min_rows: u64,
    /// The maximum number of changes, apart from small deletes that may cascade.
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

/// The matches of some segments, oldest first. Each list has at most one more than its limit.
#[derive(Default)]
struct Matches {
    changes: VecDeque<Change>,
    /// The deletes that match only because they may cascade. Applications make many, which must not hide the others.
    cascades: VecDeque<Change>,
}

impl Matches {
    fn add_older(&mut self, older: Self, limit: usize) {
        for (own, mut older, limit) in [
            (&mut self.changes, older.changes, limit),
            (&mut self.cascades, older.cascades, CASCADES_MAX),
        ] {
            // Segments can overlap.
            older.retain(|change| own.iter().all(|newer| newer.gtid != change.gtid));
            let room = (limit + 1).saturating_sub(own.len());
            older.into_iter().rev().take(room).for_each(|it| own.push_front(it));
        }
    }

    fn newest(self, limit: usize) -> Found {
        let mut found = Found::default();
        for (list, limit) in [(self.changes, limit), (self.cascades, CASCADES_MAX)] {
            let excess = list.len().saturating_sub(limit);
            found.truncated |= excess > 0;
            found.changes.extend(list.into_iter().skip(excess));
        }
        found.changes.sort_by_key(|change| change.before.seq);
        found
    }
}

/// Reads the archive backwards until it has enough matches.
pub async fn find(
    lineage: &Lineage,
    cluster: &str,
    filter: &Filter,
    spool_dir: &Path,
    progress: &Progress,
) -> Result<Found> {
    let (filter, offsets) = (*filter, offsets(lineage, cluster).await?);
    let mut segments = Chain::load(lineage, cluster).await?.segments;
    segments.retain(|segment| {
        filter.since.is_none_or(|since| segment.to >= since) && filter.until.is_none_or(|until| segment.from <= until)
    });
    let mut matches = Matches::default();
    while matches.changes.len() <= filter.limit && !segments.is_empty() {
        let newest = segments.split_off(segments.len().saturating_sub(SEGMENTS_PER_LISTING));
        let mut files = locate_all(lineage, cluster, &newest).await?;
        files.reverse();
        progress.step(format!("searching the binlogs of {cluster}"));
        let mut scanners = downloads(lineage, files, spool_dir, progress);
        while matches.changes.len() <= filter.limit
            && let Some(mut scanner) = scanners.try_next().await?
        {
            scanner.offsets = offsets.clone();
            matches.add_older(blocking(move || search(scanner, filter)).await?, filter.limit);
        }
    }
    Ok(matches.newest(filter.limit))
}

/// The last matches of one segment. A step of the clock hides nothing that follows it.
fn search(mut scanner: Scanner, filter: Filter) -> Result<Matches> {
    scanner.with_removals = true;
    let (mut matches, mut has_begun) = (Matches::default(), false);
    while let Some(entry) = scanner.read()? {
        if let Some((beat, since)) = entry.heartbeat.zip(filter.since) {
            has_begun |= beat >= since;
            if !has_begun {
                matches = Matches::default();
            }
        }
        if filter.until.is_some_and(|until| scanner.clock > until) {
            continue;
        }
        for removal in entry.summary.removals() {
            // Restores drop their own staging schemas.
            let is_own = removal.statement.contains(STAGING_PREFIX) && !removal.statement.starts_with("RENAME");
            let (list, limit) = match removal.rows {
                _ if is_own => continue,
                Some(rows) if rows < filter.min_rows && removal.cascades => (&mut matches.cascades, CASCADES_MAX),
                Some(rows) if rows < filter.min_rows => continue,
                _ => (&mut matches.changes, filter.limit),
            };
            if list.len() > limit {
                list.pop_front();
            }
            list.push_back(Change {
                time: scanner.clock,
                gtid: entry.transaction.gtid,
                before: entry.previous,
                kind: removal.kind,
                schema: removal.schema,
                statement: removal.statement,
                rows: removal.rows,
            });
        }
    }
    Ok(matches)
}
