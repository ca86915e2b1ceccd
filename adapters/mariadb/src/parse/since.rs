//! Where to begin reading a binlog, given what is known already.

use std::path::{Path, PathBuf};

use quorate_model::mariadb::GtidSet;

use super::LogError;
use super::event::{EventReader, Kind};

/// The first of `files` that can hold something after `seen`, and what came before all files without having been seen. Each file begins
/// with the state of the log before it, of which only `part` counts.
///
/// # Errors
/// A file cannot be read.
pub fn first_file_after(
    files: &[PathBuf],
    seen: &GtidSet,
    part: impl Fn(GtidSet) -> GtidSet,
) -> Result<(usize, GtidSet), LogError> {
    for (at, file) in files.iter().enumerate().rev() {
        let before = part(state_before(file)?);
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
            Kind::List(gtids) => return Ok(gtids.into_iter().collect()),
            Kind::Begin { .. } => break,
            Kind::End | Kind::Context | Kind::Work | Kind::Artificial => {}
        }
    }
    Ok(GtidSet::new())
}
