//! Health endpoints and metrics of the MariaDB agent. They use only local state, and liveness does not depend on
//! replication.
//!
//! A node is *fenced* for an epoch if it serves no client and has no primary role of a lower epoch.

use std::sync::Arc;

use axum::http::StatusCode;
use quorate_api::tls::Tls;
use quorate_model::mariadb::{AgentReport, IoThread, LeaseKind, ProxyState, RebuildProgress, RebuildStep, ServerState};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::endpoints::{self, Scrape};
use crate::mariadb::proxy::AdmissionGate;
use crate::mariadb::rebuild::Donor;

type ReportReceiver = watch::Receiver<Option<AgentReport>>;

/// Serves `/healthz`, `/readyz` and `/metrics`.
pub(crate) async fn serve(
    listener: TcpListener,
    reports: ReportReceiver,
    gate: Arc<AdmissionGate>,
    donor: Arc<Donor>,
    tls: Arc<Tls>,
    stop: CancellationToken,
) {
    let ready = reports.clone();
    let collect = move |scrape: &Scrape| {
        let report = reports.borrow().clone();
        scrape.certificate(&tls);
        proxy_metrics(&gate, &donor, scrape);
        if let Some(report) = report {
            metrics(&report, scrape);
        }
    };
    endpoints::serve(listener, move || readiness(ready.borrow().as_ref()), collect, stop).await;
}

/// A node is ready once it serves clients or replicates. A rolling restart waits for readiness, because restarting the
/// next node before this one can acknowledge would stop writes.
fn readiness(report: Option<&AgentReport>) -> (StatusCode, String) {
    match report {
        Some(report) if report.is_stuck() => {
            let text = "the server does not answer, or its disk takes no writes\n";
            (StatusCode::SERVICE_UNAVAILABLE, text.to_owned())
        }
        Some(AgentReport {
            server: ServerState::Running { facts, .. },
            proxy_state,
            ..
        }) => {
            let replicates = facts.applier_running && facts.io_thread == IoThread::Yes;
            if replicates || matches!(proxy_state, ProxyState::Open { .. }) {
                (StatusCode::OK, "ready\n".to_owned())
            } else {
                let text = "the server neither replicates nor serves clients\n";
                (StatusCode::SERVICE_UNAVAILABLE, text.to_owned())
            }
        }
        Some(AgentReport {
            server: ServerState::Down { exit: Some(exit) },
            ..
        }) => (StatusCode::SERVICE_UNAVAILABLE, format!("the server is down: {exit}\n")),
        Some(_) => (
            StatusCode::SERVICE_UNAVAILABLE,
            "the server has not started yet\n".to_owned(),
        ),
        None => (StatusCode::SERVICE_UNAVAILABLE, "the agent is starting\n".to_owned()),
    }
}

fn metrics(report: &AgentReport, scrape: &Scrape) {
    if let Some(space) = report.probes.space {
        scrape.disk(&[], space);
    }
    rebuild(report.rebuild.as_ref(), scrape);
    scrape.gauge(
        "quorate_agent_promised_epoch",
        "Highest epoch promised.",
        report.promised.0,
    );
    scrape.gauge(
        "quorate_agent_fenced_epoch",
        "Highest epoch for which this node is fenced.",
        report.fenced.0,
    );
    let open = matches!(report.proxy_state, ProxyState::Open { .. });
    scrape.gauge("quorate_agent_open", "Whether clients may write here.", u64::from(open));
    let failsafe = report.lease == LeaseKind::Failsafe;
    scrape.gauge(
        "quorate_agent_failsafe",
        "Whether clients are served without the supervisors.",
        u64::from(failsafe),
    );
    scrape.gauge(
        "quorate_agent_findings",
        "Guarantees that the doctor found broken.",
        count(report.findings.len()),
    );
    if let ServerState::Running { facts, age } = &report.server {
        let unprotected = facts.unprotected_commits;
        scrape.gauge(
            "quorate_agent_unprotected_commits",
            "Commits that no replica acknowledged.",
            unprotected,
        );
        scrape.gauge(
            "quorate_agent_waiting_commits",
            "Commits that wait for an acknowledgement.",
            facts.waiting_commits,
        );
        if let Some(lag_ms) = facts.lag_ms.filter(|_| *age <= AgentReport::STUCK_AFTER) {
            lag(lag_ms, scrape);
        }
    }
}

/// The lag in seconds, and under its deprecated name in milliseconds.
fn lag(lag_ms: u64, scrape: &Scrape) {
    scrape.sample(
        "quorate_agent_lag_seconds",
        "Age of the newest heartbeat applied here.",
        &[],
        lag_ms as f64 / 1000.0,
    );
    scrape.gauge(
        "quorate_agent_lag_milliseconds",
        "Deprecated: use quorate_agent_lag_seconds.",
        lag_ms,
    );
}

fn proxy_metrics(gate: &AdmissionGate, donor: &Donor, scrape: &Scrape) {
    let (clients, replicas) = gate.count();
    scrape.gauge(
        "quorate_agent_clients",
        "Client connections on the proxy port.",
        count(clients),
    );
    scrape.gauge(
        "quorate_agent_replicas",
        "Replication streams on the proxy port.",
        count(replicas),
    );
    scrape.gauge(
        "quorate_agent_copy_sent_bytes",
        "Bytes sent to nodes that copied this one's data, since the agent began.",
        donor.sent(),
    );
}

fn rebuild(rebuild: Option<&RebuildProgress>, scrape: &Scrape) {
    scrape.gauge(
        "quorate_agent_rebuild_step",
        "Rebuild of this node: 0 none, 1 waiting, 2 copying, 3 preparing, 4 placing.",
        rebuild.map_or(0, |rebuild| match rebuild.step {
            RebuildStep::Waiting => 1,
            RebuildStep::Copying => 2,
            RebuildStep::Preparing => 3,
            RebuildStep::Installing => 4,
        }),
    );
    scrape.gauge(
        "quorate_agent_rebuild_copied_bytes",
        "Bytes of data that the present attempt has received.",
        rebuild.map_or(0, |rebuild| rebuild.copied),
    );
    scrape.gauge(
        "quorate_agent_rebuild_total_bytes",
        "Estimated bytes of data at the source.",
        rebuild.map_or(0, |rebuild| rebuild.total),
    );
}

fn count(value: usize) -> u64 {
    u64::try_from(value).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_is_exported_under_both_names() {
        let text = Scrape::render(|scrape| lag(1042, scrape));
        let mut samples: Vec<&str> = text.lines().filter(|line| line.starts_with("quorate")).collect();
        samples.sort_by(|a, b| b.cmp(a));
        assert_eq!(
            samples,
            ["quorate_agent_lag_seconds 1.042", "quorate_agent_lag_milliseconds 1042"]
        );
    }
}
