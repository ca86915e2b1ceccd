//! Finds the local-domain transactions in the binlog, skipping files that have none.

use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

use quorate_model::mariadb::{Gtid, GtidSet, LOCAL_DOMAIN};

use super::harmless::harmless;
use crate::parse::LogError;
use crate::parse::event::{EventReader, Kind, Statement};
use crate::parse::index::log_files;
use crate::parse::since::first_file_after;
use crate::sql::masked;

/// The retry interval. The server reports a position slightly before its transaction is in the file.
const RETRY_INTERVAL: Duration = Duration::from_millis(2);
const RETRIES_MAX: u32 = 500;
/// The longest statement text that is reported.
const TEXT_MAX: usize = 300;

/// The position at which the next scan continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Bookmark {
    file: PathBuf,
    offset: u64,
}

/// The result of a scan.
#[derive(Debug, Default)]
pub(super) struct ScanResult {
    pub(super) divergence: Option<String>,
    pub(super) bookmark: Option<Bookmark>,
    /// The last local transaction that was read to its end.
    pub(super) reached: GtidSet,
    /// A transaction that the server has reported, and that did not appear in the binlog in time.
    pub(super) missing: Option<Gtid>,
}

/// Reads the local-domain transactions of `server` after `checked_up_to` and up to `end`.
pub(super) fn read(
    index: &Path,
    server: u32,
    checked_up_to: &GtidSet,
    end: &GtidSet,
    bookmark: Option<&Bookmark>,
) -> Result<ScanResult, LogError> {
    let files = log_files(index)?;
    let (first, purged) = first_file_after(&files, checked_up_to, |state| state.split_local().1)?;
    let mut found = ScanResult {
        bookmark: bookmark.cloned(),
        ..ScanResult::default()
    };
    // Another server's GTID came with the binlog state of a copied data directory, and was checked on that server.
    if let Some(gtid) = purged.iter().find(|gtid| gtid.server == server) {
        found.divergence = Some(format!(
            "carried out {gtid}, and its binlog was purged before the agent checked it"
        ));
    }
    for _ in 0..RETRIES_MAX {
        for file in files.get(first..).unwrap_or_default() {
            scan(file, checked_up_to, &mut found)?;
        }
        found.missing = end
            .iter()
            .find(|gtid| gtid.server == server && !found.reached.covers(&[*gtid].into_iter().collect()));
        if found.missing.is_none() || found.divergence.is_some() {
            break;
        }
        sleep(RETRY_INTERVAL);
    }
    Ok(found)
}

/// Reads one file from the bookmark, if it is in that file, and updates the bookmark.
fn scan(file: &Path, checked_up_to: &GtidSet, found: &mut ScanResult) -> Result<(), LogError> {
    let mut reader = match &found.bookmark {
        Some(bookmark) if bookmark.file == file => EventReader::open_at(file, bookmark.offset)?,
        Some(_) | None => EventReader::open(file)?,
    };
    let mut open: Option<(Gtid, bool)> = None;
    let mut last_boundary = reader.offset();
    let mut annotation: Option<Statement> = None;
    while let Some((event, statement)) = reader.next_statement()? {
        let ended = match event.kind {
            Kind::Begin { gtid, standalone, .. } => {
                open = Some((gtid, standalone));
                annotation = None;
                false
            }
            Kind::Context => {
                annotation = statement.or(annotation);
                false
            }
            Kind::Change => {
                if let Some((gtid, _)) = open.filter(|(gtid, _)| is_unchecked(*gtid, checked_up_to)) {
                    check_event(gtid, statement.as_ref(), annotation.as_ref(), found);
                }
                open.is_some_and(|(_, standalone)| standalone)
            }
            Kind::End => true,
            Kind::GtidList(_) | Kind::FileMetadata => open.is_none(),
        };
        if ended {
            if let Some((gtid, _)) = open.take().filter(|(gtid, _)| gtid.domain == LOCAL_DOMAIN) {
                found.reached.insert(gtid);
            }
            last_boundary = reader.offset();
        }
    }
    found.bookmark = Some(Bookmark {
        file: file.to_owned(),
        offset: last_boundary,
    });
    Ok(())
}

fn is_unchecked(gtid: Gtid, checked_up_to: &GtidSet) -> bool {
    gtid.domain == LOCAL_DOMAIN && checked_up_to.seq(LOCAL_DOMAIN).is_none_or(|last| gtid.seq > last)
}

/// Records a divergence unless the statement is harmless. Row events always count, whatever their annotated statement,
/// because it may have called a function.
fn check_event(gtid: Gtid, statement: Option<&Statement>, annotation: Option<&Statement>, found: &mut ScanResult) {
    let text = statement.or(annotation).map_or_else(
        || "rows were changed".to_owned(),
        |statement| masked(&statement.text, TEXT_MAX),
    );
    if statement.is_some_and(harmless) {
        tracing::info!(%gtid, statement = text, "logged by this server for itself; it changed nothing");
    } else {
        found
            .divergence
            .get_or_insert_with(|| format!("carried out {gtid}: {text}"));
    }
}
