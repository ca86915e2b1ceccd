//! The registry's metrics, the traces of rollouts, and the log of failed requests.

use std::sync::atomic::{AtomicU64, Ordering};

use http::StatusCode;
use metrics::{counter, describe_counter, describe_gauge, gauge, with_local_recorder};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusRecorder};
use quorate_api::clock::Clock;

use crate::rollout::{Cause, EventKind};
use crate::wire::{EventView, Status};
use crate::{Error, ErrorCode};

const REQUESTS: &str = "quorate_registry_requests_total";
const ROLLOUTS: &str = "quorate_registry_rollouts_total";
const CORRUPT: &str = "quorate_registry_corrupt_chunks_total";
/// During an outage every report of every pod fails.
const OUTAGE_LOG_INTERVAL_MS: u64 = 5_000;

pub(super) struct Telemetry {
    counters: PrometheusRecorder,
    /// The last interval in which an outage was logged.
    logged: AtomicU64,
}

impl Telemetry {
    pub(super) fn new() -> Self {
        let counters = PrometheusBuilder::new().build_recorder();
        with_local_recorder(&counters, || {
            describe_counter!(REQUESTS, "API requests, by HTTP status.");
            describe_counter!(ROLLOUTS, "Rollouts that ended at this replica, by outcome.");
            describe_counter!(CORRUPT, "Requests that found stored content lost or corrupt.");
            counter!(CORRUPT).increment(0);
            for outcome in ["completed", "rolled_back", "cancelled"] {
                counter!(ROLLOUTS, "outcome" => outcome).increment(0);
            }
        });
        Self {
            counters,
            logged: AtomicU64::new(0),
        }
    }

    pub(super) fn request(&self, status: StatusCode) {
        with_local_recorder(
            &self.counters,
            || counter!(REQUESTS, "code" => status.as_str().to_owned()),
        )
        .increment(1);
    }

    pub(super) fn failure(&self, error: &Error) {
        if error.code == ErrorCode::Corrupt {
            with_local_recorder(&self.counters, || counter!(CORRUPT)).increment(1);
        }
        let interval = Clock.unix().0 / OUTAGE_LOG_INTERVAL_MS;
        if !error.is_transient() || self.logged.swap(interval, Ordering::Relaxed) != interval {
            tracing::warn!("{error}");
        }
    }

    /// Counts and traces a rollout. `history` is its model's events, newest first, starting with the rollout's end.
    pub(super) fn rollout_finished(&self, history: &[EventView]) {
        let Some(end) = history.first() else { return };
        let outcome = match end.event.failure.as_ref().map(|failure| failure.cause) {
            None => "completed",
            Some(Cause::Cancelled) => "cancelled",
            Some(_) => "rolled_back",
        };
        with_local_recorder(&self.counters, || counter!(ROLLOUTS, "outcome" => outcome)).increment(1);
        let failure = end.event.failure.as_ref().map(ToString::to_string);
        // Any replica may have handled the earlier steps, so the spans take their times from the history.
        let root = tracing::info_span!(
            target: "quorate::trace",
            parent: None,
            "rollout",
            model = end.event.model.as_str(),
            pool = end.pool.as_str(),
            version = end.event.version,
            outcome,
            start_unix_ms = end.event.started.0,
            end_unix_ms = end.at_ms,
            otel.status_description = failure.as_deref(),
        );
        for (next, step) in history.iter().zip(history.iter().skip(1)) {
            if step.event.kind == EventKind::PodStarted && step.event.started == end.event.started {
                let (pod, start_unix_ms, end_unix_ms) = (step.event.pod.as_deref(), step.at_ms, next.at_ms);
                drop(
                    tracing::info_span!(target: "quorate::trace", parent: &root, "pod", pod, start_unix_ms, end_unix_ms),
                );
            }
        }
    }

    /// Gauges are recorded for each scrape, so that those of removed pods and models disappear.
    pub(super) fn render(&self, status: Option<&Status>) -> String {
        let gauges = PrometheusBuilder::new().build_recorder();
        with_local_recorder(&gauges, || {
            add(
                "quorate_registry_database_up",
                "Whether this replica can read its database.",
                &[],
                status.is_some(),
            );
            if let Some(status) = status {
                record_pools(status);
            }
        });
        self.counters.handle().render() + &gauges.handle().render() + &quorate_api::log_queue::metrics()
    }
}

fn record_pools(status: &Status) {
    let add_pod = |pool: &str, live: bool, ready: bool| {
        add(
            "quorate_registry_pods",
            "Pods that report to the pool.",
            &[("pool", pool)],
            live,
        );
        add(
            "quorate_registry_pods_ready",
            "Reporting pods that serve all models.",
            &[("pool", pool)],
            live && ready,
        );
    };
    for pod in &status.pods {
        add_pod(&pod.pool, pod.live, pod.report.ready);
    }
    for it in &status.deployments {
        let labels = [("pool", it.pool.as_str()), ("model", it.model.as_str())];
        let failed = it
            .failed
            .as_ref()
            .is_some_and(|failed| failed.failure.cause != Cause::Cancelled);
        add(
            "quorate_registry_rollout_in_progress",
            "Whether a rollout is running or queued. One whose canary waits for a promotion is neither.",
            &labels,
            it.candidate.is_some() && it.canary.is_none(),
        );
        add(
            "quorate_registry_rollout_failed",
            "Whether the last rollout rolled back by itself.",
            &labels,
            failed,
        );
        if let Some(version) = it.stable {
            add(
                "quorate_registry_deployed_version",
                "The model's stable version.",
                &labels,
                version,
            );
            add_pod(&it.pool, false, false);
        }
    }
}

fn add(name: &'static str, help: &'static str, labels: &[(&'static str, &str)], value: impl Into<u64>) {
    let labels: Vec<_> = labels
        .iter()
        .map(|(key, value)| metrics::Label::new(*key, (*value).to_owned()))
        .collect();
    let value: u64 = value.into();
    describe_gauge!(name, help);
    gauge!(name, labels).increment(value as f64);
}
