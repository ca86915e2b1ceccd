//! Reads the changes to scheduled events from the binlog.

use std::path::Path;

use quorate_model::mariadb::{GtidSet, HISTORY_DOMAIN};

use super::statement::{Change, change};
use crate::parse::LogError;
use crate::parse::event::{EventReader, Kind};
use crate::parse::index::log_files;
use crate::parse::since::first_file_after;

/// The changes to scheduled events in the replicated domain (`HISTORY_DOMAIN`) after `position`, in log order.
pub(super) fn changes_after(index: &Path, position: &GtidSet) -> Result<Vec<Change>, LogError> {
    let files = log_files(index)?;
    let mut changes = Vec::new();
    let (first, _purged) = first_file_after(&files, position, |state| state.split_local().0)?;
    for file in files.get(first..).unwrap_or_default() {
        let mut reader = EventReader::open(file)?;
        let mut is_relevant = false;
        while let Some((event, statement)) = reader.next_statement()? {
            match event.kind {
                Kind::Begin { gtid, .. } => {
                    let seen = position.seq(gtid.domain).is_some_and(|last| gtid.seq <= last);
                    is_relevant = gtid.domain == HISTORY_DOMAIN && !seen;
                }
                // DDL is logged as a statement in every binlog format. Annotations of row events are ignored.
                Kind::Change if is_relevant => changes.extend(statement.and_then(|it| change(&it.text, &it.schema))),
                Kind::Change | Kind::End | Kind::Context | Kind::GtidList(_) | Kind::FileMetadata => {}
            }
        }
    }
    Ok(changes)
}
