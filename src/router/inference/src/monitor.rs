//! Polls one pod: Triton's readiness and models, and its syncer. Each has a loop of its own, so that none delays
//! another.
//!
//! The poll of the syncer (`RoutePoll`) carries this router's call counts, and confirms that it has drained the pod if
//! the syncer requested that.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use http::Request;
use hyper::client::conn::http1::SendRequest;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_api::clock::Clock;
use quorate_api::inference::{POLL_PATH, RoutePoll, SyncerStatus};
use quorate_router_core::socket;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use crate::body::Payload;
use crate::call::Protocol;
use crate::catalog::{self, Catalog};
use crate::pod::Health;
use crate::protobuf::PREFIX_BYTES;
use crate::route::InferenceRouter;
use crate::table::{LATE_TICKS, TICK};
use crate::upstream::{Upstream, check_live, dial, fetch, is_unreachable};

/// A probe that the pod's kernel does not acknowledge for this long shows that its machine is lost.
const ACKNOWLEDGE_TIMEOUT: Duration = Duration::from_secs(1);
/// An unanswered request is repeated on a new connection after this long.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const CATALOG_INTERVAL: Duration = Duration::from_secs(1);
/// Configurations are read again in every such round, because one can change without a new version.
const CONFIG_ROUNDS: u32 = 30;
/// A syncer that fails this many polls in a row is taken to be dead.
const SYNCER_FAILURES_MAX: u32 = 3;
/// After this many, a minute, its Triton is no longer expected to stop with it.
const STOPPING_POLLS: u32 = 120;
/// Starts the temporary name of a version that a syncer is testing.
const CANDIDATE_PREFIX: &str = "_candidate_";
const PATH_SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_').remove(b'-').remove(b'.');

struct Monitor {
    router: Arc<InferenceRouter>,
    address: SocketAddr,
    /// The models have probably changed.
    refresh: Notify,
}

#[derive(Deserialize)]
struct Statistics {
    model_stats: Vec<LoadedVersion>,
}

#[derive(Deserialize)]
struct LoadedVersion {
    name: String,
    version: String,
    #[serde(default)]
    execution_count: u64,
}

pub(crate) async fn run(router: Arc<InferenceRouter>, address: SocketAddr, syncer_port: Option<u16>) {
    let monitor = Monitor {
        router,
        address,
        refresh: Notify::new(),
    };
    tokio::join!(
        Box::pin(monitor.watch_health()),
        Box::pin(monitor.watch_grpc()),
        Box::pin(monitor.watch_models()),
        Box::pin(monitor.watch_syncer(syncer_port))
    );
}

impl Monitor {
    /// The pod's connections, while it responds.
    fn upstream(&self) -> Option<Arc<Upstream>> {
        self.router.with_pod(self.address, |pod| {
            matches!(pod.health, Health::Up { .. }).then(|| Arc::clone(&pod.handle))
        })?
    }

    fn has_missed_probe(&self) -> bool {
        self.router.with_pod(self.address, |pod| pod.silent_ticks >= LATE_TICKS) == Some(true)
    }

    async fn watch_health(&self) {
        loop {
            match self.probe().await {
                Err(error) if !is_unreachable(&error) => self.router.set_health(self.address, Health::Refusing),
                // A saturated link can lose a probe while calls still succeed.
                Err(_) if self.has_missed_probe() => self.router.set_health(self.address, Health::Down),
                Ok(()) | Err(_) => false,
            };
            sleep(TICK).await;
        }
    }

    /// Probes on one connection. Only a new one can show that a pod is up again: a stopping Triton still serves its old ones.
    async fn probe(&self) -> io::Result<()> {
        let stream = dial(self.address).await?;
        socket::tune_link(&stream, ACKNOWLEDGE_TIMEOUT)?;
        let mut sender = self.router.tasks.http_handshake(stream).await?;
        while let Ok(response) = timeout(REQUEST_TIMEOUT, fetch(&mut sender, "/v2/health/ready", None)).await {
            let is_ready = response?.is_some();
            if !is_ready && let Ok(result) = timeout(REQUEST_TIMEOUT, check_live(&mut sender)).await {
                result?;
            }
            if self.router.set_health(self.address, Health::Up { is_ready }) {
                self.refresh.notify_one();
            }
            sleep(TICK).await;
            if self.upstream().is_none() {
                break;
            }
        }
        Ok(())
    }

    /// A large request or a load blocks one of Triton's HTTP threads, so a pod that responds late is also probed over
    /// gRPC.
    async fn watch_grpc(&self) {
        loop {
            sleep(TICK).await;
            if let Some(upstream) = self.upstream().filter(|_| self.has_missed_probe())
                && let Ok(Some(())) = timeout(REQUEST_TIMEOUT, server_live(&upstream)).await
            {
                self.router.with_pod(self.address, |pod| pod.silent_ticks = 0);
            }
        }
    }

    async fn watch_models(&self) {
        let mut known = Catalog::new();
        for round in (0..CONFIG_ROUNDS).cycle() {
            let _elapsed = timeout(CATALOG_INTERVAL, self.refresh.notified()).await;
            let Some(upstream) = self.upstream() else {
                known.clear();
                continue;
            };
            match timeout(REQUEST_TIMEOUT, read_catalog(&upstream, &known, round == 0)).await {
                Ok(Ok(catalog)) => {
                    known = catalog;
                    if self.upstream().is_some() {
                        self.router
                            .with_pod(self.address, |pod| pod.set_catalog(known.clone(), Clock.now()));
                    }
                }
                Ok(Err(error)) if !is_unreachable(&error) && !upstream.is_ejected() => {
                    self.router.set_health(self.address, Health::Refusing);
                }
                Ok(Err(_)) | Err(_) => {}
            }
        }
    }

    async fn watch_syncer(&self, port: Option<u16>) {
        let Some(port) = port else { return };
        let (mut connection, mut failures) = (None, 0);
        loop {
            if let Ok(Some((sender, status))) =
                timeout(REQUEST_TIMEOUT, self.poll_syncer(connection.take(), port)).await
            {
                (connection, failures) = (Some(sender), 0);
                self.router.with_pod(self.address, |pod| {
                    pod.is_syncer_up = true;
                    if pod.syncer.as_ref() != Some(&status) {
                        pod.set_syncer(status, Clock.now());
                        self.refresh.notify_one();
                    }
                });
            } else {
                failures = STOPPING_POLLS.min(failures + 1);
                self.router.with_pod(self.address, |pod| {
                    pod.is_syncer_up &= failures <= SYNCER_FAILURES_MAX;
                    if let Some(status) = &mut pod.syncer {
                        status.is_stopping &= failures < STOPPING_POLLS;
                    }
                });
            }
            sleep(if failures == 0 { TICK } else { 2 * TICK }).await;
        }
    }

    async fn poll_syncer(
        &self,
        connection: Option<SendRequest<Payload>>,
        port: u16,
    ) -> Option<(SendRequest<Payload>, SyncerStatus)> {
        let mut sender = match connection {
            Some(sender) => sender,
            None => self
                .router
                .tasks
                .http_handshake(dial((self.address.ip(), port).into()).await.ok()?)
                .await
                .ok()?,
        };
        let drained = self.router.table().drained(self.address);
        let collected = self.router.table().take_poll(self.address)?;
        let poll = serde_json::to_vec(&RoutePoll {
            router: self.router.id,
            drained,
            ..collected
        })
        .ok()?;
        let status = fetch(&mut sender, POLL_PATH, Some(poll)).await.ok()??;
        Some((sender, serde_json::from_slice(&status).ok()?))
    }
}

async fn server_live(upstream: &Upstream) -> Option<()> {
    let request = Request::post("http://triton/inference.GRPCInferenceService/ServerLive")
        .header("content-type", "application/grpc")
        .header("te", "trailers");
    let request = request.body(Payload::of(vec![0; PREFIX_BYTES])).ok()?;
    upstream
        .connect(Protocol::Grpc)
        .await
        .ok()?
        .send(request)
        .await
        .ok()
        .map(drop)
}

/// Reads the statistics, because the repository index lists the model repository and blocks while that is down. The new connection shows
/// whether Triton is stopping.
async fn read_catalog(upstream: &Upstream, known: &Catalog, rereads: bool) -> io::Result<Catalog> {
    let mut sender = upstream.open_http().await?;
    let body = fetch(&mut sender, "/v2/models/stats", None).await?;
    // The request fails if a model is unloaded meanwhile.
    let Some(statistics) = body.and_then(|body| serde_json::from_slice::<Statistics>(&body).ok()) else {
        return Ok(known.clone());
    };
    let mut catalog = Catalog::new();
    for loaded in statistics
        .model_stats
        .into_iter()
        .filter(|it| !it.name.starts_with(CANDIDATE_PREFIX))
    {
        let model = catalog.entry(loaded.name).or_default();
        model.versions.extend(loaded.version.parse::<u64>());
        model.executions = model.executions.wrapping_add(loaded.execution_count);
    }
    for (name, model) in &mut catalog {
        let before = known.get(name);
        if let Some(before) = before {
            (model.policy, model.steps) = (before.policy, before.steps.clone());
        }
        if rereads || before.is_none_or(|it| it.versions != model.versions) {
            let path = format!("/v2/models/{}/config", utf8_percent_encode(name, PATH_SEGMENT));
            if let Some(config) = read_json(&mut sender, &path).await? {
                let server = read_json(&mut sender, "/v2").await?.unwrap_or_default();
                model.configure(&config, catalog::has_one_status(&server));
            }
        }
    }
    catalog::resolve_members(&mut catalog);
    Ok(catalog)
}

async fn read_json(sender: &mut SendRequest<Payload>, path: &str) -> io::Result<Option<Value>> {
    let body = fetch(sender, path, None).await?;
    Ok(body.and_then(|body| serde_json::from_slice(&body).ok()))
}
