//! Health and metrics of this agent. Local facts only: whether replication works is not its liveness.

use std::fmt::Write as _;
use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use quorate_api::open_port::OpenPort;
use quorate_api::tls::Tls;
use quorate_model::{
    AgentReport, DiskSpace, DoorState, IoThread, LeaseKind, RebuildProgress, RebuildStep, ServerState,
};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::mariadb::door::Gate;
use crate::mariadb::rebuild::Donor;

type Heard = watch::Receiver<Option<AgentReport>>;

/// Serves `/healthz`, `/readyz` and `/metrics`.
pub(crate) async fn serve(
    listener: TcpListener,
    heard: Heard,
    gate: Arc<Gate>,
    donor: Arc<Donor>,
    tls: Arc<Tls>,
    stop: CancellationToken,
) {
    let ready = heard.clone();
    let app = Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route(
            "/readyz",
            get(move || async move { readiness(ready.borrow().as_ref()) }),
        )
        .route(
            "/metrics",
            get(move || async move { metrics(heard.borrow().as_ref(), &gate, &donor, &tls) }),
        );
    let served =
        axum::serve(OpenPort::new(listener), app).with_graceful_shutdown(async move { stop.cancelled().await });
    if let Err(error) = served.await {
        tracing::error!(%error, "the health listener ended");
    }
}

/// A node counts as ready once it is the primary or can acknowledge: whoever restarts one node after the other waits for it, or the next
/// restart would stop the writes.
fn readiness(report: Option<&AgentReport>) -> (StatusCode, String) {
    match report {
        Some(report) if report.is_stuck() => {
            let text = "the server does not answer, or its disk takes no writes\n";
            (StatusCode::SERVICE_UNAVAILABLE, text.to_owned())
        }
        Some(AgentReport {
            server: ServerState::Running { facts, .. },
            door,
            ..
        }) => {
            let replicates = facts.applier && facts.io == IoThread::Yes;
            if replicates || matches!(door, DoorState::Open { .. }) {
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
        None => (StatusCode::SERVICE_UNAVAILABLE, "the agent has just begun\n".to_owned()),
    }
}

fn metrics(report: Option<&AgentReport>, gate: &Gate, donor: &Donor, tls: &Tls) -> String {
    let mut text = String::new();
    let mut gauge = |name: &str, help: &str, value: u64| {
        let _infallible = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge\n{name} {value}");
    };
    itself(gate, donor, tls, &mut gauge);
    let Some(report) = report else { return text };
    disk(report.probes.space, &mut gauge);
    rebuild(report.rebuild.as_ref(), &mut gauge);
    gauge(
        "quorate_agent_promised_epoch",
        "Highest epoch promised.",
        report.promised.0,
    );
    gauge(
        "quorate_agent_fenced_epoch",
        "Highest epoch under which this node is harmless.",
        report.fenced.0,
    );
    let open = matches!(report.door, DoorState::Open { .. });
    gauge("quorate_agent_open", "Whether clients may write here.", u64::from(open));
    let failsafe = report.lease == LeaseKind::Failsafe;
    gauge(
        "quorate_agent_failsafe",
        "Whether clients are served without the supervisors.",
        u64::from(failsafe),
    );
    gauge(
        "quorate_agent_findings",
        "Guarantees that the doctor found broken.",
        count(report.findings.len()),
    );
    if let ServerState::Running { facts, age } = &report.server {
        let unprotected = facts.unprotected_commits;
        gauge(
            "quorate_agent_unprotected_commits",
            "Commits that no replica acknowledged.",
            unprotected,
        );
        gauge(
            "quorate_agent_waiting_commits",
            "Commits that wait for an acknowledgement.",
            facts.waiting_commits,
        );
        if let Some(lag_ms) = facts.lag_ms.filter(|_| *age <= AgentReport::STUCK_AFTER) {
            text.push_str(&lag(lag_ms));
        }
    }
    text
}

/// The lag in seconds, and under its deprecated name in milliseconds.
fn lag(lag_ms: u64) -> String {
    let (name, deprecated) = ("quorate_agent_lag_seconds", "quorate_agent_lag_milliseconds");
    let (seconds, millis) = (lag_ms / 1000, lag_ms % 1000);
    format!(
        "# HELP {name} Age of the newest heartbeat applied here.\n# TYPE {name} gauge\n{name} {seconds}.{millis:03}\n\
         # HELP {deprecated} Deprecated: use {name}.\n# TYPE {deprecated} gauge\n{deprecated} {lag_ms}\n"
    )
}

fn itself(gate: &Gate, donor: &Donor, tls: &Tls, gauge: &mut impl FnMut(&str, &str, u64)) {
    let (clients, replicas) = gate.count();
    gauge(
        "quorate_agent_clients",
        "Client connections inside the door.",
        count(clients),
    );
    gauge(
        "quorate_agent_replicas",
        "Replication streams inside the door.",
        count(replicas),
    );
    gauge(
        "quorate_agent_copy_sent_bytes",
        "Bytes sent to nodes that copied this one's data, since the agent began.",
        donor.sent(),
    );
    if let Ok(own) = tls.own() {
        gauge(
            "quorate_agent_certificate_expiry_timestamp_seconds",
            "When this agent's certificate ends.",
            own.life.ends,
        );
    }
}

fn disk(space: Option<DiskSpace>, gauge: &mut impl FnMut(&str, &str, u64)) {
    let Some(space) = space else { return };
    gauge(
        "quorate_agent_disk_size_bytes",
        "Size of the disk with data and binlogs.",
        space.size,
    );
    gauge(
        "quorate_agent_disk_free_bytes",
        "Bytes that may still be written there.",
        space.free,
    );
}

fn rebuild(rebuild: Option<&RebuildProgress>, gauge: &mut impl FnMut(&str, &str, u64)) {
    gauge(
        "quorate_agent_rebuild_step",
        "Rebuild of this node: 0 none, 1 waiting, 2 copying, 3 preparing, 4 placing.",
        rebuild.map_or(0, |rebuild| match rebuild.step {
            RebuildStep::Waiting => 1,
            RebuildStep::Copying => 2,
            RebuildStep::Preparing => 3,
            RebuildStep::Placing => 4,
        }),
    );
    gauge(
        "quorate_agent_rebuild_copied_bytes",
        "Bytes of data that the present attempt has received.",
        rebuild.map_or(0, |rebuild| rebuild.copied),
    );
    gauge(
        "quorate_agent_rebuild_total_bytes",
        "Bytes of data at the source, about.",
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
        let text = lag(1042);
        let samples: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        assert_eq!(
            samples,
            ["quorate_agent_lag_seconds 1.042", "quorate_agent_lag_milliseconds 1042"]
        );
    }
}
