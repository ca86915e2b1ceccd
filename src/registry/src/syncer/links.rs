//! Mirrors a stored version into a model's directory with hard links. Triton refuses symbolic links that leave that directory.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fs, io};

/// Python writes it beside a model's code.
pub(super) const PYTHON_CACHE: &str = "__pycache__";

/// Makes `to` equal to the file or directory `from`. What is already linked is not touched, because Triton would reload it.
pub(super) fn mirror(from: &Path, to: &Path) -> io::Result<()> {
    let (source, present) = (fs::metadata(from)?, optional(fs::symlink_metadata(to))?);
    if !source.is_dir() {
        if present.is_some_and(|present| present.ino() == source.ino()) {
            return Ok(());
        }
        remove(to)?;
        // Some file systems have no hard links.
        return fs::hard_link(from, to).or_else(|_| fs::copy(from, to).map(drop));
    }
    if !present.is_some_and(|present| present.is_dir()) {
        remove(to)?;
        fs::create_dir(to)?;
    }
    let entries = names(from)?;
    for entry in entries.union(&names(to)?).filter(|entry| *entry != PYTHON_CACHE) {
        if entries.contains(entry) {
            mirror(&from.join(entry), &to.join(entry))?;
        } else {
            remove(&to.join(entry))?;
        }
    }
    Ok(())
}

/// Removes a file, a link or a directory, if it exists.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    match optional(fs::symlink_metadata(path))? {
        Some(found) if found.is_dir() => fs::remove_dir_all(path),
        Some(_) => fs::remove_file(path),
        None => Ok(()),
    }
}

pub(super) fn names(directory: &Path) -> io::Result<BTreeSet<String>> {
    fs::read_dir(directory)?
        .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
        .collect()
}

/// Turns "not found" into `None`.
pub(super) fn optional<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
