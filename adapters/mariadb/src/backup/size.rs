//! Measures directory sizes.

use std::fs;
use std::io;
use std::path::Path;

use crate::layout::{BINLOG, RELAY_LOG};

/// The approximate size of a backup of this data directory: all files except binlogs and relay logs.
///
/// # Errors
/// If the directory cannot be read.
pub fn data_bytes(datadir: &Path) -> io::Result<u64> {
    let logs = [format!("{BINLOG}."), format!("{RELAY_LOG}.")];
    sum(datadir, &|name| !logs.iter().any(|log| name.starts_with(log)))
}

/// Bytes of all files below a directory.
///
/// # Errors
/// The directory cannot be read.
pub fn tree_bytes(dir: &Path) -> io::Result<u64> {
    sum(dir, &|_| true)
}

/// Skips files that the running server deletes during the scan.
fn sum(dir: &Path, is_included: &dyn Fn(&str) -> bool) -> io::Result<u64> {
    let mut bytes: u64 = 0;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if !is_included(&entry.file_name().to_string_lossy()) {
            continue;
        }
        let found = match entry.metadata() {
            Ok(found) if found.is_dir() => sum(&entry.path(), is_included),
            Ok(found) => Ok(found.len()),
            Err(error) => Err(error),
        };
        match found {
            Ok(found) => bytes = bytes.saturating_add(found),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(bytes)
}
