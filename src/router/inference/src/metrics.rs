//! Metrics by model and pod. They have a recorder of their own, which drops the series of replaced pods.

use std::sync::Arc;
use std::time::Duration;

use metrics::{Key, Label, Level, Metadata, Recorder as _, describe_counter, describe_histogram, with_local_recorder};
use metrics_exporter_prometheus::{BuildError, PrometheusBuilder, PrometheusRecorder};
use metrics_util::MetricKindMask;

const REQUESTS: &str = "quorate_router_inference_requests_total";
const ERRORS: &str = "quorate_router_inference_errors_total";
const RETRIES: &str = "quorate_router_inference_retries_total";
const SECONDS: &str = "quorate_router_inference_seconds";
const EJECTIONS: &str = "quorate_router_inference_ejections_total";
const BUCKETS_S: [f64; 14] = [
    0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 60.0,
];
const IDLE_TIMEOUT: Duration = Duration::from_hours(24);
const METADATA: Metadata<'static> = Metadata::new(module_path!(), Level::INFO, None);

#[derive(Debug)]
pub(crate) struct Metrics(PrometheusRecorder);

/// The model is empty unless a pod knows it, so that clients cannot create series. The pod is empty if none took the call.
#[derive(Debug, Clone, Default)]
pub(crate) struct Labels {
    pub(crate) model: Arc<str>,
    pub(crate) pod: Arc<str>,
}

impl Labels {
    fn key(&self, name: &'static str) -> Key {
        Key::from_parts(
            name,
            vec![
                Label::new("model", Arc::clone(&self.model)),
                Label::new("pod", Arc::clone(&self.pod)),
            ],
        )
    }
}

impl Metrics {
    pub(crate) fn new() -> Result<Self, BuildError> {
        let builder = PrometheusBuilder::new().idle_timeout(MetricKindMask::ALL, Some(IDLE_TIMEOUT));
        let recorder = builder.set_buckets(&BUCKETS_S)?.build_recorder();
        with_local_recorder(&recorder, || {
            describe_counter!(
                REQUESTS,
                "Inference calls, by the pod of their last attempt. A stream counts once."
            );
            describe_counter!(
                ERRORS,
                "Inference calls that the route or the server failed, or that were abandoned while no pod could take them. A stream with errors counts once."
            );
            describe_counter!(
                RETRIES,
                "Attempts that were followed by another, by the pod that failed."
            );
            describe_histogram!(
                SECONDS,
                "From the end of an inference request to its response, including waits and retries."
            );
            describe_counter!(
                EJECTIONS,
                "Ejections of a pod that is frozen or unreachable, or that fails a model."
            );
        });
        Ok(Self(recorder))
    }

    /// Creates the counters at zero, because `rate` does not see the first value of a series.
    pub(crate) fn declare(&self, labels: &Labels) {
        for name in [REQUESTS, ERRORS, RETRIES] {
            self.0.register_counter(&labels.key(name), &METADATA).increment(0);
        }
    }

    pub(crate) fn finished(&self, labels: &Labels, duration: Duration, is_error: bool) {
        self.0.register_counter(&labels.key(REQUESTS), &METADATA).increment(1);
        self.0
            .register_histogram(&labels.key(SECONDS), &METADATA)
            .record(duration);
        if is_error {
            self.failed(labels);
        }
    }

    pub(crate) fn failed(&self, labels: &Labels) {
        self.0.register_counter(&labels.key(ERRORS), &METADATA).increment(1);
    }

    pub(crate) fn retried(&self, labels: &Labels) {
        self.0.register_counter(&labels.key(RETRIES), &METADATA).increment(1);
    }

    pub(crate) fn ejected(&self, pod: &Arc<str>) {
        let key = Key::from_parts(EJECTIONS, vec![Label::new("pod", Arc::clone(pod))]);
        self.0.register_counter(&key, &METADATA).increment(1);
    }

    /// Folds the histograms' samples, which would otherwise pile up between scrapes.
    pub(crate) fn upkeep(&self) {
        self.0.handle().run_upkeep();
    }

    pub(crate) fn render(&self) -> String {
        self.0.handle().render()
    }
}
