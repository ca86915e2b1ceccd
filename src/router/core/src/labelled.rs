//! A metrics recorder that adds labels, so that several instances of a component can register the same metrics.

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Label, Metadata, Recorder, SharedString, Unit};

/// Adds `labels` to every metric that is registered through it.
pub(super) struct Labelled<'a, R> {
    pub(super) inner: &'a R,
    pub(super) labels: Vec<Label>,
}

impl<R: Recorder> Recorder for Labelled<'_, R> {
    fn describe_counter(&self, key: KeyName, unit: Option<Unit>, description: SharedString) {
        self.inner.describe_counter(key, unit, description);
    }

    fn register_counter(&self, key: &Key, metadata: &Metadata<'_>) -> Counter {
        self.inner
            .register_counter(&key.with_extra_labels(self.labels.clone()), metadata)
    }

    fn describe_gauge(&self, key: KeyName, unit: Option<Unit>, description: SharedString) {
        self.inner.describe_gauge(key, unit, description);
    }

    fn register_gauge(&self, key: &Key, metadata: &Metadata<'_>) -> Gauge {
        self.inner
            .register_gauge(&key.with_extra_labels(self.labels.clone()), metadata)
    }

    fn describe_histogram(&self, key: KeyName, unit: Option<Unit>, description: SharedString) {
        self.inner.describe_histogram(key, unit, description);
    }

    fn register_histogram(&self, key: &Key, metadata: &Metadata<'_>) -> Histogram {
        self.inner
            .register_histogram(&key.with_extra_labels(self.labels.clone()), metadata)
    }
}
