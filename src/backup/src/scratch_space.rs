//! Temporary directories for decrypted data.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use tempfile::TempDir;

use crate::{Context as _, Error, Result};

/// Creates a directory with an absolute path that only this user can enter.
pub(crate) fn private_directory(parent: &Path) -> Result<TempDir> {
    fs::create_dir_all(parent)
        .and_then(|()| fs::canonicalize(parent))
        .and_then(|parent| {
            tempfile::Builder::new()
                .prefix("restore-")
                .permissions(Permissions::from_mode(0o700))
                .tempdir_in(parent)
        })
        .with_context(|| format!("cannot create a scratch directory in {}", parent.display()))
}

/// Fails early instead of filling a disk that servers may share.
pub(crate) fn require_space(directory: &Path, bytes: u64) -> Result<()> {
    let disk = rustix::fs::statvfs(directory).with_context(|| format!("cannot inspect {}", directory.display()))?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    if free < bytes {
        return Err(Error::failed(format!(
            "the restore needs {} MiB in {}, but {} MiB are free; use a larger work directory",
            bytes.div_ceil(1 << 20),
            directory.display(),
            free >> 20
        )));
    }
    Ok(())
}
