//! Measures the disk that holds the log: a supervisor that cannot write there has no vote.

use std::path::PathBuf;
use std::time::Duration;

use quorate_api::files::disk_space;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::core::Input;

/// Between two measurements. The forecast depends on it.
const EVERY: Duration = Duration::from_secs(2);

/// Tells the room again and again, until `stop`.
pub(super) async fn measure(folder: PathBuf, core: mpsc::Sender<Input>, stop: CancellationToken) {
    let work = async {
        loop {
            let folder = folder.clone();
            // Beside the runtime: a disk that hangs answers nobody.
            let found = tokio::task::spawn_blocking(move || disk_space(&folder)).await;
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
