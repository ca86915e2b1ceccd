//! Runs the [host probe](crate::host::probe) when the state machine requests it, and checks the free space.

use std::io;
use std::path::{Path, PathBuf};

use quorate_api::files::disk_space;
use quorate_model::agent::ProbeFault;
use rustix::fs::{StatVfs, statvfs};
use tokio::sync::mpsc;

use crate::host::probe::{classify, spawn, write};
use crate::mariadb::machine::{DiskStatus, Event};

/// With less free space than this, the disk counts as full, because the server's writes may already block.
const FREE_MIN: u64 = 1024 * 1024;
/// A full disk counts as full until this much space is free.
const FREE_RECOVERED: u64 = 16 * 1024 * 1024;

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
    spawn(work)
}

fn probe(folder: &Path, min_free: u64) -> DiskStatus {
    match free_bytes(folder).and_then(|available| write(folder).map(|()| available)) {
        Ok(available) if available < min_free => full(folder),
        Ok(_) => DiskStatus::Writable,
        Err(error) => failed(folder, &error),
    }
}

fn failed(folder: &Path, error: &io::Error) -> DiskStatus {
    match classify(error) {
        ProbeFault::Full => full(folder),
        ProbeFault::NoDescriptors => DiskStatus::NoDescriptors,
        ProbeFault::ReadOnly | ProbeFault::WriteFailed | ProbeFault::Unknown => {
            DiskStatus::Failing(format!("the disk refuses writes: {}: {error}", folder.display()))
        }
    }
}

fn full(folder: &Path) -> DiskStatus {
    // `df -h` shows free space in this case, so name the cause.
    let lacks_inodes = statvfs(folder).is_ok_and(|found| lacks_inodes(&found));
    let inodes = if lacks_inodes {
        " (no inode is left: `df -i`)"
    } else {
        ""
    };
    DiskStatus::Full(format!("disk full: {}{inodes}", folder.display()))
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

    #[test]
    fn a_lack_of_file_descriptors_is_not_blamed_on_the_disk() {
        let status = |errno: rustix::io::Errno| failed(Path::new("/data"), &errno.into());
        assert_eq!(status(rustix::io::Errno::MFILE), DiskStatus::NoDescriptors);
        assert_eq!(status(rustix::io::Errno::NFILE), DiskStatus::NoDescriptors);
        assert!(matches!(status(rustix::io::Errno::ROFS), DiskStatus::Failing(_)));
        assert!(matches!(status(rustix::io::Errno::DQUOT), DiskStatus::Full(_)));
    }
}
