//! Inference requests for the harness's models, which multiply their input by a factor.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::harness::{LIMIT, http};

const PAUSE: Duration = Duration::from_millis(20);

/// Sends `[1, 2, 3, 4]` to the Triton at `url`, and returns the first number of the response.
pub(crate) async fn infer(client: &reqwest::Client, url: &str, model: &str) -> Result<i64> {
    let body = json!({"inputs": [{"name": "IN", "shape": [4], "datatype": "FP32", "data": [1, 2, 3, 4]}]});
    let request = client.post(format!("{url}/v2/models/{model}/infer")).json(&body);
    let response = request.send().await?;
    let (status, text) = (response.status(), response.text().await?);
    ensure!(status.is_success(), "{status}: {text}");
    let first = serde_json::from_str::<Value>(&text)?["outputs"][0]["data"][0].as_f64();
    Ok(first.context(text)? as i64)
}

/// Waits until the model responds with this factor.
pub(crate) async fn wait_for_factor(url: &str, model: &str, factor: i64) {
    let (client, deadline) = (http(), Instant::now() + LIMIT);
    loop {
        match infer(&client, url, model).await {
            Ok(found) if found == factor => return,
            last => assert!(Instant::now() < deadline, "{url}: expected {factor}, got {last:?}"),
        }
        sleep(PAUSE).await;
    }
}

/// What one client saw.
#[derive(Debug, Default)]
pub(crate) struct Responses {
    /// The factors in order, without consecutive repeats.
    pub(crate) factors: Vec<i64>,
    pub(crate) failures: Vec<String>,
}

impl Responses {
    fn record(&mut self, response: Result<i64>) {
        match response {
            Ok(factor) if self.factors.last() == Some(&factor) => {}
            Ok(factor) => self.factors.push(factor),
            Err(error) => self.failures.push(format!("{error:#}")),
        }
    }
}

/// A client that sends requests to one Triton and never retries. It needs a multi-threaded runtime, because commands block the test.
pub(crate) struct Load {
    task: JoinSet<Responses>,
    stop: CancellationToken,
}

impl Load {
    /// Returns after the first response.
    pub(crate) async fn start(url: &str, model: &str) -> Self {
        let (client, url, model) = (http(), url.to_owned(), model.to_owned());
        let mut responses = Responses::default();
        responses.record(infer(&client, &url, &model).await);
        let (mut task, stop) = (JoinSet::new(), CancellationToken::new());
        let stopped = stop.clone();
        task.spawn(async move {
            loop {
                let is_last = stopped.is_cancelled();
                responses.record(infer(&client, &url, &model).await);
                if is_last {
                    return responses;
                }
                sleep(PAUSE).await;
            }
        });
        Self { task, stop }
    }

    /// Sends one more request and stops.
    pub(crate) async fn finish(mut self) -> Responses {
        self.stop.cancel();
        self.task.join_next().await.unwrap().unwrap()
    }
}
