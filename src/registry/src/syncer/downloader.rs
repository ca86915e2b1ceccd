//! Downloads the versions that the pod needs, one at a time.

use std::io;
use std::path::Path;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::files::disk_space;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::context::Context;
use super::state::ModelVersion;
use crate::Result;
use crate::manifest::Manifest;
use crate::rollout::{Cause, Failure};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn run(context: &Context) {
    loop {
        let wanted = context.wait(|state| state.next_download(Clock.now())).await;
        let _storing = context.storing.lock().await;
        info!(model = %wanted.model, version = wanted.version, "downloading");
        let received = watch::Sender::new(0);
        let result = tokio::select! {
            result = Box::pin(download(context, &wanted, &received)) => result,
            failure = stalled(received.subscribe(), context.config.download_timeout_s) => Err(failure),
            () = context.wait(|state| state.needed().all(|needed| needed != wanted).then_some(())) => continue,
        };
        match result {
            Ok(()) => context.update(|state| {
                state.stored.insert(wanted);
            }),
            Err(failure) => {
                warn!(model = %wanted.model, version = wanted.version, "{failure}");
                context.update(|state| state.back_off(wanted, failure, Clock.now()));
            }
        }
    }
}

/// Logs the progress of a download, and returns once it has stopped.
async fn stalled(mut received: watch::Receiver<u64>, limit_s: u64) -> Failure {
    let mut logged_gib = 0;
    while let Ok(Ok(())) = timeout(Duration::from_secs(limit_s), received.changed()).await {
        let gib = *received.borrow() >> 30;
        if std::mem::replace(&mut logged_gib, gib) < gib {
            info!(gib, "downloaded so far");
        }
    }
    Failure::new(
        Cause::Download,
        format!("no progress for {limit_s} s (`download_timeout_s`)"),
    )
}

async fn download(context: &Context, wanted: &ModelVersion, received: &watch::Sender<u64>) -> Result<(), Failure> {
    let client = context.client();
    let manifest = retry(|| client.manifest(&wanted.model, wanted.version)).await?;
    let (version, expected) = (wanted.clone(), manifest.clone());
    let percent = context.config.min_free_percent;
    let files = context
        .disk(move |repository| {
            let files = repository.begin_download(&version, &expected)?;
            require_space(&files, &expected, percent).map(|()| files)
        })
        .await?;
    // A retry counts from zero again.
    let progress = |bytes: u64| {
        received.send_if_modified(|most| std::mem::replace(most, bytes.max(*most)) < bytes);
    };
    retry(|| client.download(&manifest, &files, &progress)).await?;
    let version = wanted.clone();
    context
        .disk(move |repository| repository.finish_download(&version, &manifest))
        .await
}

/// Refuses a version that would fill the node's disk, because the kubelet would then evict the pod with the models that it serves.
fn require_space(files: &Path, manifest: &Manifest, min_free_percent: u8) -> io::Result<()> {
    let stored = |path: &str| files.join(path).metadata().map_or(0, |it| it.len());
    let needed: u64 = manifest
        .files
        .iter()
        .map(|it| it.size.saturating_sub(stored(&it.path)))
        .sum();
    let disk = disk_space(files)?;
    let usable = disk.free.saturating_sub(disk.size / 100 * u64::from(min_free_percent));
    if needed > usable {
        return Err(io::Error::other(format!(
            "the version needs {} MiB, but {} MiB are free beyond a reserve of {min_free_percent} %; free space on this node",
            needed.div_ceil(1 << 20),
            usable >> 20
        )));
    }
    Ok(())
}

/// An outage of the registry says nothing about the version, so it is waited out. The caller sets the deadline.
async fn retry<T, F: Future<Output = Result<T>>>(request: impl Fn() -> F) -> Result<T, Failure> {
    loop {
        match request().await {
            Ok(value) => return Ok(value),
            Err(error) if error.is_transient() => warn!(%error, "download interrupted; retrying"),
            Err(error) => return Err(Failure::new(Cause::Download, format!("{error}; {}", error.hint))),
        }
        sleep(RETRY_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_download_times_out_only_after_it_has_stopped() {
        let received = watch::Sender::new(0);
        let download = async {
            for bytes in 1..=15 {
                sleep(Duration::from_millis(100)).await;
                received.send_replace(bytes);
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = download => {}
            _ = stalled(received.subscribe(), 1) => {}
        }
        assert_eq!(*received.borrow(), 15);
    }

    #[test]
    fn a_version_must_fit_beside_the_reserve_unless_it_is_stored() {
        let dir = tempfile::tempdir().unwrap();
        let fits = |size: u64, percent| {
            let manifest = serde_json::json!({"files": [{"path": "weights", "size": size, "chunks": []}]});
            require_space(dir.path(), &serde_json::from_value(manifest).unwrap(), percent).is_ok()
        };
        assert_eq!([fits(1000, 0), fits(1 << 60, 0), fits(1000, 100)], [true, false, false]);
        std::fs::write(dir.path().join("weights"), [0; 1000]).unwrap();
        assert!(fits(1000, 100));
    }
}
