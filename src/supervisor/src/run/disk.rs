//! Measures the disk that holds the log: a supervisor that cannot write there has no vote.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorate_api::files::disk_space;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::mariadb::core::Input;

/// Between two measurements. The forecast depends on it.
const EVERY: Duration = Duration::from_secs(2);
/// A write that takes longer would hold up a failover as well.
const HANGS_AFTER: Duration = Duration::from_secs(3);

/// Tells the room again and again, until `stop`.
pub(super) async fn measure(folder: PathBuf, core: mpsc::Sender<Input>, stop: CancellationToken) {
    let work = async {
        loop {
            let folder = folder.clone();
            // Beside the runtime: a disk that hangs answers nobody.
            let mut probing = tokio::task::spawn_blocking(move || {
                // Only whether it returns matters: a full disk shows in its room.
                let _outcome = probe(&folder);
                disk_space(&folder)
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
            sleep(EVERY).await;
        }
    };
    tokio::select! {
        () = work => {}
        () = stop.cancelled() => {}
    }
}

/// A quiet tier writes nothing to its log for months, so only a write of our own shows a disk that hangs.
fn probe(folder: &Path) -> io::Result<()> {
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(folder.join("probe"))?;
    file.write_all(b"\n")?;
    file.sync_data()
}
