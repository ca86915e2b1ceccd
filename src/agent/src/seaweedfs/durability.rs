//! Prepares a volume server's directories for power cuts, and reports those in which one could lose an acknowledged upload.

use std::fs::{self, File};
use std::future::pending;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::clock::Clock;
use quorate_model::seaweedfs::AgentReport;

use super::{fsync, synchronous, torn};
use crate::host::node::Node;

/// The sync interval where files cannot be made synchronous.
const FALLBACK_INTERVAL: Duration = Duration::from_secs(1);
/// A marker file that exists while a directory may have writes that are not on disk.
const UNSYNCED: &str = "quorate-unsynced";

pub(super) struct Durability {
    directories: Vec<(PathBuf, Mode)>,
}

enum Mode {
    Synchronous(Option<synchronous::Monitor>),
    /// The operator has chosen periodic syncs.
    Periodic(Duration),
    Unsupported(io::Error),
}

impl Durability {
    /// Repairs partially written files and sets the sync mode of each directory. Call it before the server starts.
    pub(super) fn prepare(directories: &[PathBuf], interval: Option<Duration>, node: &Node<AgentReport>) -> Self {
        // This must come first: it relies on the sync attribute with which the files were written.
        torn::repair(directories);
        let prepare = |directory: &PathBuf| {
            if fs::remove_file(directory.join(UNSYNCED)).is_ok() {
                node.update(|report| report.unclean_start = Some(Clock.unix()));
            }
            let mode = match interval {
                Some(interval) => {
                    synchronous::disable(directory);
                    Mode::Periodic(interval)
                }
                None => synchronous::enable(directory).map_or_else(Mode::Unsupported, Mode::Synchronous),
            };
            (directory.clone(), mode)
        };
        Self {
            directories: directories.iter().map(prepare).collect(),
        }
    }

    /// Maintains all directories concurrently, so that a hung disk delays only its own.
    pub(super) async fn run(self, node: &Node<AgentReport>) -> ! {
        join_all(
            self.directories
                .into_iter()
                .map(|(directory, mode)| maintain(directory, mode, node)),
        )
        .await;
        pending().await
    }
}

/// Removes the unsynced markers after a planned stop, in which the server has synced its files.
pub(super) fn stopped(directories: &[PathBuf]) {
    for directory in directories {
        let _usually_absent = fs::remove_file(directory.join(UNSYNCED));
    }
}

async fn maintain(directory: PathBuf, mode: Mode, node: &Node<AgentReport>) {
    let result = match mode {
        Mode::Periodic(interval) => return sync_periodically(&directory, interval).await,
        Mode::Synchronous(None) => Ok(()),
        Mode::Synchronous(Some(monitor)) => monitor.run(&directory).await,
        Mode::Unsupported(error) => Err(error),
    };
    if let Err(error) = result {
        let problem = format!("`{}`: {error}", directory.display());
        tracing::warn!(
            "cannot make writes synchronous in {problem}. A power cut can lose the last second of uploads; mount it with `sync`"
        );
        node.update(|report| report.unsynced = Some(problem));
        sync_periodically(&directory, FALLBACK_INTERVAL).await;
    }
}

async fn sync_periodically(directory: &Path, interval: Duration) {
    if let Err(error) = File::create(directory.join(UNSYNCED)).and_then(|marker| marker.sync_all()) {
        tracing::warn!(
            "cannot write to `{}`: {error}. After a power cut, run `quorate storage scrub`",
            directory.display()
        );
    }
    if !interval.is_zero() {
        fsync::keep_synced(directory, interval).await;
    }
}
