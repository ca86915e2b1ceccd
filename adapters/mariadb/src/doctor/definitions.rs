//! Finds the files that define tables and triggers in a data directory.

use std::fs;
use std::path::{Path, PathBuf};

/// The tables that have a file with this suffix, as `schema/table` in the spelling of file names. An unreadable
/// directory was just dropped.
pub(super) fn tables_with(datadir: &Path, suffix: &str) -> impl Iterator<Item = String> {
    entries(datadir.to_owned()).flat_map(entries).filter_map(move |file| {
        let relative = file.strip_prefix(datadir).ok()?.to_str()?;
        relative.strip_suffix(suffix).map(str::to_owned)
    })
}

/// A table's `.frm` file; empty if the table was just dropped.
pub(super) fn read(datadir: &Path, table: &str) -> Vec<u8> {
    fs::read(datadir.join(format!("{table}.frm"))).unwrap_or_default()
}

fn entries(directory: PathBuf) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}
