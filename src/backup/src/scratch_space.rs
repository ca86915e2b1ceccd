//! Temporary directories for decrypted data, and their space.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use quorate_api::files::disk_space;
use quorate_mariadb::backup::tree_bytes;
use tempfile::TempDir;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::{Context as _, Error, Result};

/// What a scratch MariaDB adds to its base backup: a redo log and a temporary tablespace.
pub(crate) const SERVER_BYTES: u64 = 128 << 20;
const REMEDY: &str = "use a larger work directory (`backup.scratch` in quorate.yaml)";
const MEASURE_EVERY: Duration = Duration::from_secs(1);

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

/// The bytes in a directory, and those that can be added within its file system and its `limit`.
pub(crate) async fn used_and_free(directory: &Path, limit: Option<u64>) -> Result<(u64, u64)> {
    let path = directory.to_owned();
    let measure = move || -> io::Result<_> {
        fs::create_dir_all(&path)?;
        let (used, free) = (tree_bytes(&path)?, disk_space(&path)?.free);
        Ok((used, limit.map_or(free, |limit| free.min(limit.saturating_sub(used)))))
    };
    let measured = spawn_blocking(measure).await.map_err(io::Error::other).flatten();
    measured.with_context(|| format!("cannot inspect {}", directory.display()))
}

/// Fails early instead of filling a disk that servers may share.
pub(crate) async fn require_space(directory: &Path, limit: Option<u64>, bytes: u64) -> Result<()> {
    let (_, free) = used_and_free(directory, limit).await?;
    if free < bytes {
        return Err(Error::failed(format!(
            "the restore needs {} MiB in {}, but {} MiB are free; {REMEDY}",
            bytes.div_ceil(1 << 20),
            directory.display(),
            free >> 20
        )));
    }
    Ok(())
}

/// Returns once the directory exceeds `limit`. A replay can grow the data by any amount, and jobs can overlap.
pub(crate) async fn exceeded(directory: &Path, limit: u64) -> Error {
    while !used_and_free(directory, None).await.is_ok_and(|(used, _)| used > limit) {
        sleep(MEASURE_EVERY).await;
    }
    Error::failed(format!(
        "the job was stopped, because {} grew beyond {} MiB; {REMEDY}",
        directory.display(),
        limit >> 20
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_files_of_other_jobs_count_against_the_limit() {
        let root = tempfile::tempdir().unwrap();
        let other = private_directory(root.path()).unwrap();
        fs::write(other.path().join("ibdata1"), [0; 600]).unwrap();
        assert!(require_space(root.path(), Some(1000), 400).await.is_ok());
        assert!(require_space(root.path(), Some(1000), 401).await.is_err());
        assert!(exceeded(root.path(), 599).await.to_string().contains("was stopped"));
    }
}
