//! The worker's health and metrics. The state of the backups is in the supervisors' metrics.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use axum::Router;
use axum::routing::get;
use metrics::{describe_gauge, gauge, with_local_recorder};
use metrics_exporter_prometheus::PrometheusBuilder;
use quorate_api::log_queue;
use quorate_api::open_port::OpenPort;
use quorate_api::tls::Tls;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// Readiness does not depend on the repository, whose outage must not block a rollout.
pub(super) async fn serve(listener: TcpListener, tls: Arc<Tls>, linked: Arc<AtomicU64>, stop: CancellationToken) {
    let metrics = move || async move { render(&tls, linked.load(Ordering::Relaxed)) };
    let app = Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(|| async { "ready\n" }))
        .route("/metrics", get(metrics));
    let served = axum::serve(OpenPort::new(listener), app).with_graceful_shutdown(stop.cancelled_owned());
    if let Err(error) = served.await {
        tracing::error!(%error, "the health listener ended");
    }
}

fn render(tls: &Tls, linked: u64) -> String {
    let recorder = PrometheusBuilder::new().build_recorder();
    let set = |name: &'static str, help: &'static str, value: u64| {
        with_local_recorder(&recorder, || {
            describe_gauge!(name, help);
            gauge!(name).set(value as f64);
        });
    };
    set(
        "quorate_backup_worker_supervisors_linked",
        "Supervisors that this worker has a link to.",
        linked,
    );
    if let Ok(own) = tls.own() {
        set(
            "quorate_backup_worker_certificate_expiry_timestamp_seconds",
            "When this worker's certificate expires.",
            own.validity.not_after,
        );
    }
    recorder.handle().render() + &log_queue::metrics()
}
