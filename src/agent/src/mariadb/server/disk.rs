//! The disk probe: a small synced write by the agent, which no lock in the server can block.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::thread;

use quorate_api::files::disk_space;
use rustix::fs::{StatVfs, statvfs};
use tokio::sync::mpsc;

use crate::mariadb::machine::{DiskStatus, Event};

/// The probe file, on the same file system as the data.
const FILE: &str = "quorate-disk-probe";
/// With less free space than this, the disk counts as full, because the server's writes may already block.
const FREE_MIN: u64 = 1024 * 1024;
/// A full disk counts as full until this much space is free.
const FREE_RECOVERED: u64 = 16 * 1024 * 1024;
/// The probe's data, the size of the server's smallest write.
const PROBE_DATA: [u8; 4096] = [b'\n'; 4096];

/// Runs a probe for each request and reports the result. It uses its own thread, so that a hung disk blocks nothing
/// else, including the agent's exit.
pub(crate) fn watch(folder: PathBuf, mut requests: mpsc::Receiver<()>, events: mpsc::Sender<Event>) -> io::Result<()> {
    let work = move || {
        let mut full = false;
        while requests.blocking_recv().is_some() {
            if let Ok(space) = disk_space(&folder)
                && events.blocking_send(Event::DiskSpace(space)).is_err()
            {
                return;
            }
            let disk = probe(&folder, if full { FREE_RECOVERED } else { FREE_MIN });
            full = matches!(disk, DiskStatus::Full(_));
            if events.blocking_send(Event::DiskProbed(disk)).is_err() {
                return;
            }
        }
    };
    thread::Builder::new().name("disk-probe".to_owned()).spawn(work)?;
    Ok(())
}

fn probe(folder: &Path, min_free: u64) -> DiskStatus {
    let full = || {
        // `df -h` shows free space in this case, so name the cause.
        let lacks_inodes = statvfs(folder).is_ok_and(|found| lacks_inodes(&found));
        let inodes = if lacks_inodes {
            " (no inode is left: `df -i`)"
        } else {
            ""
        };
        DiskStatus::Full(format!("disk full: {}{inodes}", folder.display()))
    };
    match free_bytes(folder).and_then(|available| write(folder).map(|()| available)) {
        Ok(available) if available < min_free => full(),
        Ok(_) => DiskStatus::Writable,
        Err(error) if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => full(),
        Err(error) => DiskStatus::Failing(format!("the disk refuses writes: {}: {error}", folder.display())),
    }
}

/// Bytes that an ordinary user may still write.
fn free_bytes(folder: &Path) -> io::Result<u64> {
    let found = statvfs(folder)?;
    Ok(if lacks_inodes(&found) {
        0
    } else {
        found.f_bavail.saturating_mul(found.f_frsize)
    })
}

/// Whether no inode is free. A file system that reports zero inodes has no limit.
const fn lacks_inodes(found: &StatVfs) -> bool {
    found.f_files > 0 && found.f_favail == 0
}

/// Truncates and rewrites the file, because overwriting in place would succeed on a full disk.
fn write(folder: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create(true)
        .truncate(true)
        .open(folder.join(FILE))?;
    file.write_all(&PROBE_DATA)?;
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writable_full_and_failing_disks_are_distinguished() {
        let home = tempfile::TempDir::new().unwrap();
        assert_eq!(probe(home.path(), 1), DiskStatus::Writable);
        let DiskStatus::Full(why) = probe(home.path(), u64::MAX) else {
            panic!("no disk has so much free space");
        };
        assert_eq!(why, format!("disk full: {}", home.path().display()));
        let gone = home.path().join("gone");
        assert!(matches!(probe(&gone, 1), DiskStatus::Failing(_)));
    }
}
