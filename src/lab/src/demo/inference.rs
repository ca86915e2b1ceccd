//! Inference load on one Triton, or on the route. Requests are never retried, so every failure is counted.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures_util::future::join_all;
use quorate_output::Console;
use serde::Serialize;
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use crate::platform::http_client;

/// Concurrent requests, which the dynamic batcher can combine.
pub(super) const CLIENTS: usize = 4;
/// Between two rounds of requests; leaves CPU time for the rest of the lab.
const PAUSE: Duration = Duration::from_millis(200);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The results of the requests to one Triton.
#[derive(Debug, Default, Serialize)]
pub(super) struct Inferences {
    triton: String,
    /// Successful requests by model version.
    pub(super) served: BTreeMap<u64, u64>,
    pub(super) failed: u64,
    first_error: Option<String>,
    /// Of the last version, from Triton's statistics.
    mean_batch_size: Option<f64>,
}

impl Inferences {
    /// Sends `request` until `stop` is cancelled.
    pub(super) async fn run(
        triton: &str,
        base_url: &str,
        model: &str,
        request: &Value,
        stop: &CancellationToken,
    ) -> anyhow::Result<Self> {
        let (client, url) = (http_client(REQUEST_TIMEOUT)?, format!("{base_url}/v2/models/{model}"));
        let mut seen = Self {
            triton: triton.to_owned(),
            ..Self::default()
        };
        while !stop.is_cancelled() {
            for response in join_all((0..CLIENTS).map(|_| infer(&client, &url, request))).await {
                match response {
                    Ok(version) => *seen.served.entry(version).or_default() += 1,
                    Err(error) => {
                        seen.failed += 1;
                        seen.first_error.get_or_insert_with(|| format!("{error:#}"));
                    }
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
        seen.mean_batch_size = mean_batch_size(&client, &url).await;
        Ok(seen)
    }

    /// The result as one line.
    pub(super) fn summary(&self) -> String {
        let (served, failed) = (self.served_by_version(), self.failed);
        format!("inferences on {}: {served}; {failed} failed", self.triton)
    }

    fn served_by_version(&self) -> String {
        let served = Vec::from_iter(
            self.served
                .iter()
                .map(|(version, count)| format!("{count} by version {version}")),
        );
        served.join(", ")
    }

    pub(super) fn print(&self, console: Console) {
        console.line("");
        console.line(format_args!("Triton:               {}", self.triton));
        console.line(format_args!("inferences served:    {}", self.served_by_version()));
        console.line(format_args!("inferences failed:    {}", self.failed));
        if let Some(error) = &self.first_error {
            console.line(format_args!("first error:          {error}"));
        }
        if let Some(size) = self.mean_batch_size {
            console.line(format_args!("mean batch size:      {size:.1}"));
        }
    }
}

/// Returns the version that responded.
async fn infer(client: &reqwest::Client, url: &str, request: &Value) -> anyhow::Result<u64> {
    let response = client.post(format!("{url}/infer")).json(request).send().await?;
    let (status, body) = (response.status(), response.json::<Value>().await?);
    ensure!(status.is_success(), "{status}: {}", body["error"]);
    Ok(body["model_version"]
        .as_str()
        .context("the response has no model version")?
        .parse()?)
}

async fn mean_batch_size(client: &reqwest::Client, url: &str) -> Option<f64> {
    let response = client.get(format!("{url}/stats")).send().await.ok()?;
    let body: Value = response.json().await.ok()?;
    let count = |name: &str| body["model_stats"][0][name].as_f64().filter(|count| *count > 0.0);
    Some(count("inference_count")? / count("execution_count")?)
}
