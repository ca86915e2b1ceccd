//! Downloads the versions that the pod needs, one at a time.

use std::time::Duration;

use quorate_api::clock::Clock;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::context::Context;
use super::state::ModelVersion;
use crate::Result;
use crate::rollout::{Cause, Failure};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(super) async fn run(context: &Context) {
    let limit_s = context.config.download_timeout_s;
    loop {
        let wanted = context.wait(|state| state.next_download(Clock.now())).await;
        let _storing = context.storing.lock().await;
        info!(model = %wanted.model, version = wanted.version, "downloading");
        let result = tokio::select! {
            result = timeout(Duration::from_secs(limit_s), Box::pin(download(context, &wanted))) => result,
            () = context.wait(|state| state.needed().all(|needed| needed != wanted).then_some(())) => continue,
        };
        let timed_out = |_| {
            Err(Failure::new(
                Cause::Download,
                format!("not complete after {limit_s} s (`download_timeout_s`)"),
            ))
        };
        match result.unwrap_or_else(timed_out) {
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

async fn download(context: &Context, wanted: &ModelVersion) -> Result<(), Failure> {
    let client = context.client();
    let manifest = retry(|| client.manifest(&wanted.model, wanted.version)).await?;
    let (version, expected) = (wanted.clone(), manifest.clone());
    let files = context
        .disk(move |repository| repository.begin_download(&version, &expected))
        .await?;
    let ignore_progress = |_: u64| {};
    retry(|| client.download(&manifest, &files, &ignore_progress)).await?;
    let version = wanted.clone();
    context
        .disk(move |repository| repository.finish_download(&version, &manifest))
        .await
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
