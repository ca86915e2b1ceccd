//! Reports changes to the files of a directory, with inotify.

use std::ffi::OsStr;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

/// The most event data that is read at once.
const BUFFER_BYTES: usize = 16 << 10;

pub(super) struct DirectoryWatch {
    directory: PathBuf,
    events: AsyncFd<OwnedFd>,
}

impl DirectoryWatch {
    #[expect(deprecated, reason = "the replacement is unsafe, and an OwnedFd meets its contract")]
    pub(super) fn new(directory: &Path, changes: WatchFlags) -> io::Result<Self> {
        let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        inotify::add_watch(&events, directory, changes)?;
        Ok(Self {
            directory: directory.to_owned(),
            events: AsyncFd::new(events)?,
        })
    }

    /// Waits for changes, and returns each with its file. Dropping the future loses none.
    pub(super) async fn changes(&self) -> io::Result<Vec<(ReadFlags, PathBuf)>> {
        let read = |events: &OwnedFd| {
            let mut buffer = vec![MaybeUninit::uninit(); BUFFER_BYTES];
            let (mut reader, mut changes) = (inotify::Reader::new(events, &mut buffer), Vec::new());
            while changes.is_empty() || !reader.is_buffer_empty() {
                let event = reader.next()?;
                let name = OsStr::from_bytes(event.file_name().unwrap_or_default().to_bytes());
                changes.push((event.events(), self.directory.join(name)));
            }
            Ok(changes)
        };
        self.events.async_io(Interest::READABLE, read).await
    }
}
