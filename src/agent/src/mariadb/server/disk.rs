//! Whether the disk below the server takes writes: a small synced write of the agent's own, which no lock in the server holds up.

use std::fs::OpenOptions;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::thread;

use quorate_api::files::disk_space;
use rustix::fs::{StatVfs, statvfs};
use tokio::sync::mpsc;

use crate::mariadb::machine::{Disk, Event};

/// Beside the data, on the same file system.
const FILE: &str = "quorate-disk-probe";
/// With less room than this, the server's next writes may already wait.
const ROOM_MIN: u64 = 1024 * 1024;
/// A full disk counts as full until there is this much room again.
const ROOM_AGAIN: u64 = 16 * 1024 * 1024;
/// As much as the smallest write of the server's.
const PIECE: [u8; 4096] = [b'\n'; 4096];

/// Writes whenever asked, and tells what came of it. On a thread of its own: a disk that hangs must hold up nothing else, the
/// end of the process included.
pub(crate) fn watch(folder: PathBuf, mut asked: mpsc::Receiver<()>, events: mpsc::Sender<Event>) -> io::Result<()> {
    let work = move || {
        let mut full = false;
        while asked.blocking_recv().is_some() {
            if let Ok(space) = disk_space(&folder)
                && events.blocking_send(Event::DiskSpace(space)).is_err()
            {
                return;
            }
            let disk = look(&folder, if full { ROOM_AGAIN } else { ROOM_MIN });
            full = matches!(disk, Disk::Full(_));
            if events.blocking_send(Event::DiskProbed(disk)).is_err() {
                return;
            }
        }
    };
    thread::Builder::new().name("disk-probe".to_owned()).spawn(work)?;
    Ok(())
}

fn look(folder: &Path, least: u64) -> Disk {
    let full = || {
        // `df -h` shows room then.
        let lacks_inodes = statvfs(folder).is_ok_and(|found| lacks_inodes(&found));
        let inodes = if lacks_inodes {
            " (no inode is left: `df -i`)"
        } else {
            ""
        };
        Disk::Full(format!("disk full: {}{inodes}", folder.display()))
    };
    match room(folder).and_then(|room| write(folder).map(|()| room)) {
        Ok(room) if room < least => full(),
        Ok(_) => Disk::Writes,
        Err(error) if matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) => full(),
        Err(error) => Disk::Refuses(format!("the disk refuses writes: {}: {error}", folder.display())),
    }
}

/// Bytes that an ordinary user may still write.
fn room(folder: &Path) -> io::Result<u64> {
    let found = statvfs(folder)?;
    Ok(if lacks_inodes(&found) {
        0
    } else {
        found.f_bavail.saturating_mul(found.f_frsize)
    })
}

/// Some file systems count no files; then there is no limit to them.
const fn lacks_inodes(found: &StatVfs) -> bool {
    found.f_files > 0 && found.f_favail == 0
}

/// Anew each time: overwriting would work on a full disk.
fn write(folder: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options
        .write(true)
        .create(true)
        .truncate(true)
        .open(folder.join(FILE))?;
    file.write_all(&PIECE)?;
    file.sync_data()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_writes_one_that_is_full_and_one_that_refuses_are_told_apart() {
        let home = tempfile::TempDir::new().unwrap();
        assert_eq!(look(home.path(), 1), Disk::Writes);
        let Disk::Full(why) = look(home.path(), u64::MAX) else {
            panic!("no disk has so much room");
        };
        assert_eq!(why, format!("disk full: {}", home.path().display()));
        let gone = home.path().join("gone");
        assert!(matches!(look(&gone, 1), Disk::Refuses(_)));
    }
}
