//! A value that takes effect in memory at once and is saved in the background, so that a slow or full disk delays no decision.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use quorate_fs::Options;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

/// Delay before a failed write is retried.
const RETRY_EVERY: Duration = Duration::from_secs(1);
/// How long an exiting agent waits for its disk.
const FLUSH_MAX: Duration = Duration::from_secs(2);

/// A JSON file and its value.
pub(crate) struct StateFile<T> {
    path: PathBuf,
    current: watch::Sender<T>,
    saved: watch::Sender<T>,
}

/// Reads a JSON file. Returns `None` if it does not exist.
pub(crate) fn read<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    match fs::read(path) {
        Ok(bytes) => Ok(Some(serde_json::from_slice(&bytes)?)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

impl<T: Clone + PartialEq + Serialize> StateFile<T> {
    /// Creates the handle, assuming that `value` is already saved.
    pub(crate) fn new(path: PathBuf, value: T) -> Self {
        Self {
            path,
            current: watch::Sender::new(value.clone()),
            saved: watch::Sender::new(value),
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn get(&self) -> T {
        self.current.borrow().clone()
    }

    pub(crate) fn set(&self, value: T) {
        self.current.send_replace(value);
    }

    /// The value on disk.
    pub(crate) fn saved(&self) -> watch::Receiver<T> {
        self.saved.subscribe()
    }

    /// Saves each change.
    pub(crate) async fn keep_saved(&self) -> ! {
        let (mut changes, mut is_failing) = (self.current.subscribe(), false);
        loop {
            let value = changes.borrow_and_update().clone();
            if value == *self.saved.borrow() {
                let _never_closed = changes.changed().await;
                continue;
            }
            let (path, text) = (self.path.clone(), serde_json::to_vec(&value));
            let written = spawn_blocking(move || write(&path, &text?)).await;
            if let Err(error) = written.map_err(io::Error::other).flatten() {
                if !std::mem::replace(&mut is_failing, true) {
                    tracing::error!(
                        "cannot write `{}`, so a restart of the agent would lose its latest content: {error}. Check the free space and \
                         --state-dir",
                        self.path.display()
                    );
                }
                sleep(RETRY_EVERY).await;
            } else {
                is_failing = false;
                self.saved.send_replace(value);
            }
        }
    }

    /// Waits for [`Self::keep_saved`] to catch up.
    pub(crate) async fn flush(&self) {
        let mut saved = self.saved();
        let _logged_by_the_writer = timeout(FLUSH_MAX, saved.wait_for(|it| *it == self.get())).await.is_ok();
    }
}

fn write(path: &Path, text: &[u8]) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    // A filer and a gateway may share a working directory.
    quorate_fs::replace(path, text, Options::PRIVATE.concurrent())
}
