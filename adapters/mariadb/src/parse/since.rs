//! Finds the binlog file from which to read after a known position.

use std::path::{Path, PathBuf};

use quorate_model::mariadb::GtidSet;

use super::LogError;
use super::event::{EventReader, Kind};

/// Returns the index of the first file that can contain a transaction after `seen`. The second value is empty, unless
/// unseen transactions were purged: then it is the state before the oldest file. `select_domains` selects the relevant domains of
/// each file's GTID list.
///
/// # Errors
/// If a file cannot be read.
pub fn first_file_after(
    files: &[PathBuf],
    seen: &GtidSet,
    select_domains: impl Fn(GtidSet) -> GtidSet,
) -> Result<(usize, GtidSet), LogError> {
    for (at, file) in files.iter().enumerate().rev() {
        let before = select_domains(state_before(file)?);
        if seen.covers(&before) {
            return Ok((at, GtidSet::new()));
        }
        if at == 0 {
            return Ok((0, before));
        }
    }
    Ok((0, GtidSet::new()))
}

pub(crate) fn state_before(file: &Path) -> Result<GtidSet, LogError> {
    let mut reader = EventReader::open(file)?;
    while let Some(event) = reader.next_event()? {
        match event.kind {
            Kind::GtidList(gtids) => return Ok(gtids.into_iter().collect()),
            Kind::Begin { .. } => break,
            Kind::End | Kind::Context | Kind::Change | Kind::FileMetadata => {}
        }
    }
    Ok(GtidSet::new())
}
