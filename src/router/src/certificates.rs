//! Reloads replaced certificate files without a restart, and exports the current certificate's expiry time.

use std::future::pending;
use std::sync::Arc;

use quorate_api::tls::{self, Tls};
use quorate_router_core::fleet_metrics::gauge_value;
use quorate_router_core::metrics::Metrics;
use tokio_util::sync::CancellationToken;

/// Runs until `stop`.
pub(crate) async fn reload_certificates(tls: Arc<Tls>, metrics: Arc<Metrics>, stop: CancellationToken) {
    tokio::select! {
        () = tls::reload_periodically(tls.clone(), stop) => {}
        never = export_expiry(&tls, &metrics) => never,
    }
}

async fn export_expiry(tls: &Tls, metrics: &Metrics) -> ! {
    let mut changes = tls.changes();
    loop {
        if let Ok(own) = tls.own() {
            metrics.certificate_expiry.set(gauge_value(own.validity.not_after));
        }
        if changes.changed().await.is_err() {
            pending::<!>().await;
        }
    }
}
