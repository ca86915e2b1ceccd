//! Makes the files of a volume server synchronous, as `chattr +S` does.
//!
//! SeaweedFS never syncs an S3 upload. With this attribute each write returns only once it is on disk, so every copy has the content
//! and its index entry before the filer stores the name. New files inherit the attribute from their directory.
//!
//! A vacuum makes two writes per object, and would exceed the master's timeout with a flush for each. The server syncs its new files
//! before it uses them, so they need the attribute only once they are complete.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::Moment;
use rustix::fs::inotify::{ReadFlags, WatchFlags};
use rustix::fs::{IFlags, StatVfsMountFlags, fstatfs, fstatvfs, ioctl_getflags, ioctl_setflags};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::directory_watch::DirectoryWatch;

/// A volume's data, index and settings files, and the new data and index that a vacuum renames.
const EXTENSIONS: [&str; 5] = ["dat", "idx", "vif", "cpd", "cpx"];
const TMPFS_MAGIC: u64 = 0x0102_1994;
/// A file that shows whether new files inherit the attribute.
const PROBE: &str = "quorate-probe";
/// A vacuum's file keeps the attribute for this long. A short vacuum could commit before the agent had set it again.
const LIFT_AFTER: Duration = Duration::from_millis(500);

/// Whether every completed write to the file is on disk.
pub(super) fn is_set(file: &File) -> bool {
    is_mounted_sync(file) || ioctl_getflags(file).is_ok_and(|flags| flags.contains(IFlags::SYNC))
}

fn is_mounted_sync(file: &File) -> bool {
    fstatvfs(file).is_ok_and(|mount| mount.f_flag.contains(StatVfsMountFlags::SYNCHRONOUS))
}

/// Returns whether the attribute has changed.
fn change(file: &File, wanted: bool) -> io::Result<bool> {
    let flags = ioctl_getflags(file)?;
    let differs = flags.contains(IFlags::SYNC) != wanted;
    if differs {
        ioctl_setflags(file, flags ^ IFlags::SYNC)?;
    }
    Ok(differs)
}

fn set(file: &File, wanted: bool) -> io::Result<()> {
    if change(file, wanted)? {
        file.sync_all()?;
    }
    Ok(())
}

fn open_if_exists(path: &Path) -> io::Result<Option<File>> {
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        file => file.map(Some),
    }
}

fn has_extension(path: &Path, extensions: &[&str]) -> bool {
    path.extension()
        .is_some_and(|it| extensions.iter().any(|known| it == *known))
}

/// Sets or removes the attribute on all files of volumes, other than `except`.
fn set_files(directory: &Path, wanted: bool, except: &BTreeSet<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if has_extension(&path, &EXTENSIONS)
            && !except.contains(&path)
            && let Some(file) = open_if_exists(&path)?
        {
            set(&file, wanted)?;
        }
    }
    Ok(())
}

/// Makes new files inherit the attribute, and returns whether they do. Only its owner may set it on the directory, and Btrfs does not
/// pass it on.
fn set_inherited(directory: &Path) -> io::Result<bool> {
    match set(&File::open(directory)?, true) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Ok(false),
        result => result?,
    }
    let probe = directory.join(PROBE);
    let _usually_absent = fs::remove_file(&probe);
    // A full disk may have no room for the probe.
    let is_inherited = File::create_new(&probe).is_ok_and(|file| is_set(&file));
    let _only_untidy = fs::remove_file(probe);
    Ok(is_inherited)
}

/// Sets the attribute, and returns the monitor that maintains it, unless the mount makes that unnecessary.
pub(super) fn enable(directory: &Path) -> io::Result<Option<Monitor>> {
    let handle = File::open(directory)?;
    if is_mounted_sync(&handle) || u64::try_from(fstatfs(&handle)?.f_type) == Ok(TMPFS_MAGIC) {
        return Ok(None);
    }
    set_files(directory, true, &BTreeSet::new())?;
    let is_inherited = set_inherited(directory)?;
    if !is_inherited {
        tracing::info!(
            "new files in `{}` do not inherit the synchronous attribute, so the agent sets it on each",
            directory.display()
        );
    }
    let changes = WatchFlags::CREATE | WatchFlags::MOVED_TO | WatchFlags::CLOSE_WRITE;
    match DirectoryWatch::new(directory, changes) {
        Ok(watch) => Ok(Some(Monitor { watch, is_inherited })),
        Err(error) if is_inherited => {
            tracing::warn!(
                "cannot watch `{}`, so vacuums of many objects can time out: {error}. Raise fs.inotify.max_user_instances",
                directory.display()
            );
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

/// Removes the attribute where possible. A remaining one only costs speed.
pub(super) fn disable(directory: &Path) {
    let _ = File::open(directory).and_then(|handle| set(&handle, false));
    let _ = set_files(directory, false, &BTreeSet::new());
}

/// Sets the attribute on new files that do not inherit it, and lifts it while a vacuum writes its files.
pub(super) struct Monitor {
    watch: DirectoryWatch,
    is_inherited: bool,
}

impl Monitor {
    /// Returns only after an error.
    pub(super) async fn run(self, directory: &Path) -> io::Result<()> {
        // The files that vacuums are writing, each with its creation, and those among them without the attribute.
        let (mut open, mut lifted) = (BTreeMap::<PathBuf, Moment>::new(), BTreeSet::new());
        loop {
            let changes = tokio::select! {
                changes = self.watch.changes() => changes?,
                () = sleep(LIFT_AFTER), if open.len() > lifted.len() => Vec::new(),
            };
            let (now, is_inherited) = (Clock.now(), self.is_inherited);
            for (change, path) in &changes {
                if change.contains(ReadFlags::QUEUE_OVERFLOW) {
                    open.clear();
                } else if change.contains(ReadFlags::CREATE) && has_extension(path, &["cpd", "cpx"]) {
                    // The index is written after the data.
                    open.remove(&path.with_extension("cpd"));
                    open.insert(path.clone(), now);
                } else {
                    open.remove(path);
                }
            }
            let slow = open.iter().filter(|(_, since)| now.since(**since) >= LIFT_AFTER);
            let before = std::mem::replace(&mut lifted, slow.map(|(path, _)| path.clone()).collect());
            let (directory, lifted) = (directory.to_owned(), lifted.clone());
            let update = move || {
                // No sync here: the server syncs these files, and the next one must not wait for that.
                for path in before.symmetric_difference(&lifted) {
                    if let Some(file) = open_if_exists(path)? {
                        change(&file, !lifted.contains(path))?;
                    }
                }
                if !changes.is_empty() {
                    set_files(&directory, true, &lifted)?;
                }
                if is_inherited {
                    Ok(())
                } else {
                    File::open(directory)?.sync_all()
                }
            };
            spawn_blocking(update).await??;
        }
    }
}
