//! `/healthz`, `/readyz` and `/metrics` of every agent.

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use metrics::{counter, describe_counter, describe_gauge, gauge, with_local_recorder};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusRecorder};
use quorate_api::log_queue;
use quorate_api::open_port::OpenPort;
use quorate_api::tls::Tls;
use quorate_model::DiskSpace;
use tokio::net::TcpListener;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

/// The metrics of one scrape. Each scrape has its own recorder, so a value that is no longer known disappears.
pub(crate) struct Scrape(PrometheusRecorder);

type Labels<'a> = &'a [(&'static str, String)];

impl Scrape {
    /// Returns what `collect` records, in the Prometheus text format.
    pub(crate) fn render(collect: impl FnOnce(&Self)) -> String {
        let scrape = Self(PrometheusBuilder::new().build_recorder());
        collect(&scrape);
        scrape.0.handle().render()
    }

    pub(crate) fn gauge(&self, name: &'static str, help: &'static str, value: u64) {
        self.sample(name, help, &[], value as f64);
    }

    /// One series of a gauge.
    pub(crate) fn sample(&self, name: &'static str, help: &'static str, labels: Labels<'_>, value: f64) {
        with_local_recorder(&self.0, || {
            describe_gauge!(name, help);
            gauge!(name, labels).set(value);
        });
    }

    pub(crate) fn counter(&self, name: &'static str, help: &'static str, value: u64) {
        with_local_recorder(&self.0, || {
            describe_counter!(name, help);
            counter!(name).absolute(value);
        });
    }

    pub(crate) fn disk(&self, labels: Labels<'_>, space: DiskSpace) {
        let (size, free) = (space.size as f64, space.free as f64);
        self.sample(
            "quorate_agent_disk_size_bytes",
            "Size of the data directory's file system.",
            labels,
            size,
        );
        self.sample(
            "quorate_agent_disk_free_bytes",
            "Free space on the data directory's file system.",
            labels,
            free,
        );
    }

    pub(crate) fn certificate(&self, tls: &Tls) {
        if let Ok(own) = tls.own() {
            self.gauge(
                "quorate_agent_certificate_expiry_timestamp_seconds",
                "When this agent's certificate expires.",
                own.validity.not_after,
            );
        }
    }
}

/// Serves the endpoints until `stop`.
pub(crate) async fn serve(
    listener: TcpListener,
    readiness: impl Fn() -> (StatusCode, String) + Clone + Send + Sync + 'static,
    collect: impl Fn(&Scrape) + Clone + Send + Sync + 'static,
    stop: CancellationToken,
) {
    // The first recorder of a process calibrates a clock, which must not delay a failover.
    let metrics = move || async move {
        let text = spawn_blocking(move || Scrape::render(collect) + &log_queue::metrics()).await;
        text.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)
    };
    let app = Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(move || async move { readiness() }))
        .route("/metrics", get(metrics));
    // `OpenPort` adds a connection limit and an idle timeout.
    let served = axum::serve(OpenPort::new(listener), app).with_graceful_shutdown(stop.cancelled_owned());
    if let Err(error) = served.await {
        tracing::error!(%error, "the health listener ended");
    }
}
