//! Starts the inference route, which is the router's proxy to Triton servers: within a full router, or alone in a pod,
//! where it must not wait for a certificate.

use std::sync::Arc;

use arc_swap::ArcSwap;
use axum::routing::get;
use futures_util::future::LocalBoxFuture;
use quorate_api::ProcessInfo;
use quorate_api::open_port::OpenPort;
use quorate_api::tls::Tls;
use quorate_api::workers::WorkerPool;
use quorate_router_core::config::LiveConfig;
use quorate_router_core::links::Links;
use quorate_router_core::listener::Listener;
use quorate_router_core::metrics::Metrics;
use quorate_router_inference::{InferenceRouter, Protocol, serve, watch_servers};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::sockets::{Sockets, raise_file_limit};
use crate::{Config, Error, certificates};

/// The resources that the inference route gets from its router.
pub(crate) struct InferenceResources {
    pub(crate) config: LiveConfig,
    pub(crate) workers: Arc<WorkerPool>,
    pub(crate) tasks: TaskTracker,
    pub(crate) clients: TaskTracker,
    /// Stops accepting, and requests the clients to reconnect.
    pub(crate) stopping: CancellationToken,
    /// Closes all connections.
    pub(crate) stopped: CancellationToken,
}

impl InferenceResources {
    pub(crate) fn start(&self, route: &Arc<InferenceRouter>, sockets: Vec<(Protocol, TcpListener)>) {
        self.tasks.spawn(watch_servers(Arc::clone(route), self.stopped.clone()));
        let connection_limit = Arc::default();
        for (protocol, socket) in sockets {
            let (route, config) = (Arc::clone(route), Arc::clone(&self.config));
            let (stopping, stopped) = (self.stopping.clone(), self.stopped.clone());
            let listener = Listener {
                name: "inference",
                socket,
                limit: Arc::clone(&connection_limit),
                config: Arc::clone(&config),
                workers: Arc::clone(&self.workers),
            };
            self.tasks.spawn(listener.run(
                self.clients.clone(),
                stopping.clone(),
                move |stream, connection_permit| {
                    let serving = serve(
                        Arc::clone(&route),
                        protocol,
                        stream,
                        connection_permit,
                        config.load().limits.clone(),
                        stopping.clone(),
                    );
                    let serving = stopped.clone().run_until_cancelled_owned(serving);
                    async { serving.await.unwrap_or_default() }
                },
            ));
        }
    }
}

/// Serves only `inference` until `shutdown`. It reports to the supervisors once `enrolled` resolves, which is when they
/// have issued its certificate and id.
///
/// It sends no report on MariaDB, so no failover waits for it.
///
/// # Errors
/// If the configuration or an address is unusable.
pub async fn route_inference(
    config: Config,
    process: ProcessInfo,
    enrolled: LocalBoxFuture<'static, Config>,
    shutdown: CancellationToken,
) -> Result<(), Error> {
    config.check()?;
    raise_file_limit();
    let route = InferenceRouter::new(&config.inference.clone().unwrap_or_default())?;
    let metrics = Arc::new(crate::admin::new_metrics()?);
    let sockets = Sockets::open(&config, None).await?;
    let resources = InferenceResources {
        workers: Arc::new(WorkerPool::start(config.threads).map_err(Error::Threads)?),
        config: Arc::new(ArcSwap::from_pointee(config)),
        tasks: TaskTracker::new(),
        clients: TaskTracker::new(),
        stopping: shutdown.clone(),
        stopped: CancellationToken::new(),
    };
    resources.start(&route, sockets.inference);
    if let Some(socket) = sockets.admin {
        let (route, metrics) = (Arc::clone(&route), Arc::clone(&metrics));
        let probes = axum::Router::new()
            .route("/healthz", get(|| async { "alive\n" }))
            .route("/readyz", get(|| async { "ready\n" }))
            .route(
                "/metrics",
                get(|| async move { metrics.render() + &route.render_metrics() + &quorate_api::log_queue::metrics() }),
            );
        resources.tasks.spawn(
            resources
                .stopped
                .clone()
                .run_until_cancelled_owned(axum::serve(OpenPort::new(socket), probes).into_future()),
        );
    }
    if let Some(config) = shutdown.run_until_cancelled(enrolled).await {
        resources.config.store(Arc::new(config));
        if let Err(error) = report(&resources, &route, metrics, process).await {
            tracing::error!(
                error = quorate_api::chain(&error),
                "the route does not report to the supervisors"
            );
        }
    }
    shutdown.cancelled().await;
    resources.clients.close();
    let _elapsed = timeout(resources.config.load().limits.drain(), resources.clients.wait()).await;
    resources.stopped.cancel();
    Ok(())
}

async fn report(
    resources: &InferenceResources,
    route: &InferenceRouter,
    metrics: Arc<Metrics>,
    process: ProcessInfo,
) -> Result<(), Error> {
    let identity = Tls::load(&resources.config.load().tls).map_err(Error::Tls)?;
    resources.tasks.spawn(certificates::reload_certificates(
        Arc::clone(&identity),
        Arc::clone(&metrics),
        resources.stopping.clone(),
    ));
    let ((tables, mut unused), (_no_reports, reports)) = (mpsc::channel(1), watch::channel(None));
    let links = Links {
        config: Arc::clone(&resources.config),
        tables,
        redis_maps: watch::Sender::default(),
        in_maintenance: route.in_maintenance.clone(),
        reports,
        inference: route.reports(),
        listing_faults: watch::channel(None).1,
        outcomes: Arc::default(),
        metrics,
        dial_failures: Arc::default(),
        identity,
        process,
        connected: watch::Sender::default(),
    };
    resources.tasks.spawn(links.run(resources.stopping.clone()));
    while unused.recv().await.is_some() {}
    Ok(())
}
