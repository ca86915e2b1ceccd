//! Temporary directories for tests whose subject is not the disk. On tmpfs, a server does not wait for `fsync`.

use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context as _, Result};
use rustix::fs::{StatVfsMountFlags, statvfs};
use tempfile::TempDir;

const TMPFS: &str = "/dev/shm";
/// Room for the servers of several tests. Containers often have only 64 MiB.
const FREE_BYTES_MIN: u64 = 4 << 30;
/// The owner's pid follows it.
const PREFIX: &str = "quorate-test-";

/// A directory that is removed on drop: in `TMPDIR` if that is set, else on tmpfs if it has room, else in `/tmp`.
pub fn scratch() -> Result<TempDir> {
    let parent = parent();
    tempfile::Builder::new()
        .prefix(&format!("{PREFIX}{}-", std::process::id()))
        .tempdir_in(&parent)
        .with_context(|| format!("cannot create a directory in {}", parent.display()))
}

fn parent() -> PathBuf {
    if env::var_os("TMPDIR").is_some() {
        return env::temp_dir();
    }
    remove_orphans(Path::new(TMPFS));
    let unfit = StatVfsMountFlags::RDONLY | StatVfsMountFlags::NOEXEC;
    match statvfs(TMPFS) {
        Ok(fs) if fs.f_bavail * fs.f_frsize >= FREE_BYTES_MIN && !fs.f_flag.intersects(unfit) => TMPFS.into(),
        _ => env::temp_dir(),
    }
}

/// A killed test cannot remove its directory, which would occupy memory until the next boot.
fn remove_orphans(parent: &Path) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let owner = entry.file_name().to_str().and_then(owner);
        if owner.is_some_and(|pid| !Path::new(&format!("/proc/{pid}")).exists()) {
            // Another test may be removing it too.
            let _ = fs::remove_dir_all(entry.path());
        }
    }
}

fn owner(name: &str) -> Option<u32> {
    name.strip_prefix(PREFIX)?.split_once('-')?.0.parse().ok()
}

#[cfg(test)]
mod unit {
    use super::*;

    #[test]
    fn only_directories_of_dead_tests_are_removed() {
        let parent = scratch().unwrap();
        let dead = format!("{PREFIX}{}-a", u32::MAX);
        let live = format!("{PREFIX}{}-a", std::process::id());
        let dirs = [dead.as_str(), live.as_str(), "unrelated"].map(|name| parent.path().join(name));
        for dir in &dirs {
            fs::create_dir(dir).unwrap();
        }
        remove_orphans(parent.path());
        assert_eq!(dirs.map(|dir| dir.exists()), [false, true, true]);
    }
}
