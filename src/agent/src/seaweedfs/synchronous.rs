//! Makes the files of a volume server synchronous, as `chattr +S` does.
//!
//! SeaweedFS never syncs an S3 upload. With this attribute each write returns only once it is on disk, so every copy has the content
//! and its index entry before the filer stores the name. New files inherit the attribute from their directory.

use std::fs::{self, File};
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::{IFlags, StatVfsMountFlags, fstatfs, fstatvfs, inotify, ioctl_getflags, ioctl_setflags};
use tokio::io::unix::AsyncFd;
use tokio::task::spawn_blocking;

/// A volume's data, index and settings files, and the new data and index that a vacuum renames.
const EXTENSIONS: [&str; 5] = ["dat", "idx", "vif", "cpd", "cpx"];
const TMPFS_MAGIC: u64 = 0x0102_1994;

/// Whether every completed write to the file is on disk.
pub(super) fn is_set(file: &File) -> bool {
    is_mounted_sync(file) || ioctl_getflags(file).is_ok_and(|flags| flags.contains(IFlags::SYNC))
}

fn is_mounted_sync(file: &File) -> bool {
    fstatvfs(file).is_ok_and(|mount| mount.f_flag.contains(StatVfsMountFlags::SYNCHRONOUS))
}

fn set(file: &File, wanted: bool) -> io::Result<()> {
    let flags = ioctl_getflags(file)?;
    if flags.contains(IFlags::SYNC) != wanted {
        ioctl_setflags(file, flags ^ IFlags::SYNC)?;
        file.sync_all()?;
    }
    Ok(())
}

fn set_files(directory: &Path, wanted: bool) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path
            .extension()
            .is_some_and(|it| EXTENSIONS.iter().any(|known| it == *known))
        {
            match File::open(path) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                file => set(&file?, wanted)?,
            }
        }
    }
    Ok(())
}

/// Sets the attribute. Only its owner may set it on the directory, and the root of a Kubernetes volume belongs to root. In that case
/// this returns a watch for [`watch_new_files`].
pub(super) fn enable(directory: &Path) -> io::Result<Option<OwnedFd>> {
    let handle = File::open(directory)?;
    if is_mounted_sync(&handle) || u64::try_from(fstatfs(&handle)?.f_type) == Ok(TMPFS_MAGIC) {
        return Ok(None);
    }
    set_files(directory, true)?;
    match set(&handle, true) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            let watch = inotify::init(inotify::CreateFlags::CLOEXEC | inotify::CreateFlags::NONBLOCK)?;
            inotify::add_watch(
                &watch,
                directory,
                inotify::WatchFlags::CREATE | inotify::WatchFlags::MOVED_TO,
            )?;
            Ok(Some(watch))
        }
        result => result.map(|()| None),
    }
}

/// Removes the attribute where possible. A remaining one only costs speed.
pub(super) fn disable(directory: &Path) {
    let _ = File::open(directory).and_then(|handle| set(&handle, false));
    let _ = set_files(directory, false);
}

/// Sets the attribute on each new file, and syncs the directory. Returns only after an error.
#[expect(deprecated, reason = "the replacement is unsafe, and an OwnedFd meets its contract")]
pub(super) async fn watch_new_files(directory: &Path, watch: OwnedFd) -> io::Result<()> {
    let (watch, mut events) = (AsyncFd::new(watch)?, vec![0_u8; 16 << 10]);
    loop {
        watch
            .async_io(tokio::io::Interest::READABLE, |watch| {
                Ok(rustix::io::read(watch, &mut events[..])?)
            })
            .await?;
        let directory = directory.to_owned();
        spawn_blocking(move || set_files(&directory, true).and_then(|()| File::open(directory)?.sync_all())).await??;
    }
}
