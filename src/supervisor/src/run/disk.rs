//! Probes the disk that holds the Raft log. A supervisor that cannot write there cannot vote.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_api::files::disk_space;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::mariadb::core::Input;

/// Interval between probes. The status uses their results to show whether a failover is possible.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// A write that takes longer counts as a hang; it would also delay a failover.
const HANGS_AFTER: Duration = Duration::from_secs(3);

/// Reports the disk's free space, or that it hangs, to the main event loop (`core`) until `stop`.
pub(super) async fn measure(dir: PathBuf, core: mpsc::Sender<Input>, stop: CancellationToken) {
    let work = async {
        loop {
            let dir = dir.clone();
            // Probe on a blocking thread, because a hung disk would stall the runtime.
            let mut probing = tokio::task::spawn_blocking(move || {
                // Only a hang matters here. A full disk shows in the free space.
                let _outcome = probe(&dir);
                disk_space(&dir)
            });
            let found = loop {
                match timeout(HANGS_AFTER, &mut probing).await {
                    Ok(found) => break found,
                    Err(_) if core.send(Input::DiskHangs).await.is_err() => return,
                    Err(_) => {}
                }
            };
            if let Ok(Ok(space)) = found
                && core.send(Input::Disk(space)).await.is_err()
            {
                return;
            }
            sleep(PROBE_INTERVAL).await;
        }
    };
    tokio::select! {
        () = work => {}
        () = stop.cancelled() => {}
    }
}

/// Writes and syncs one byte. An idle tier may not write to its log for months, so nothing else would reveal a hung
/// disk.
fn probe(dir: &Path) -> io::Result<()> {
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(dir.join("probe"))?;
    file.write_all(b"\n")?;
    file.sync_data()
}
