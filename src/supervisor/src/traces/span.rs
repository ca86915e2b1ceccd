//! A finished operation, and its form as `tracing` spans.

use quorate_model::UnixMillis;
use tracing::span::Id;

/// The program exports spans with this target, and takes their times from `start_unix_ms` and `end_unix_ms`.
pub(super) const TARGET: &str = "quorate::trace";

#[derive(Debug, Default)]
pub(super) struct Span {
    pub(super) name: &'static str,
    pub(super) engine: &'static str,
    pub(super) cluster: String,
    pub(super) start: UnixMillis,
    pub(super) end: UnixMillis,
    /// The epoch or the job id.
    pub(super) id: Option<u64>,
    /// The kind of a job.
    pub(super) kind: Option<String>,
    /// The server that was replaced.
    pub(super) from: Option<String>,
    /// Its successor.
    pub(super) to: Option<String>,
    pub(super) by: Option<String>,
    pub(super) description: Option<String>,
    pub(super) error: Option<String>,
    pub(super) children: Vec<Self>,
}

impl Span {
    pub(super) fn new(
        name: &'static str,
        engine: &'static str,
        cluster: &str,
        start: UnixMillis,
        end: UnixMillis,
    ) -> Self {
        Self {
            name,
            engine,
            cluster: cluster.to_owned(),
            start,
            end,
            ..Self::default()
        }
    }

    pub(super) fn emit(&self, parent: Option<Id>) {
        let span = tracing::info_span!(
            target: TARGET,
            parent: parent,
            "operation",
            otel.name = self.name,
            otel.status_description = self.error.as_deref(),
            start_unix_ms = self.start.0,
            end_unix_ms = self.end.0,
            engine = self.engine,
            cluster = self.cluster.as_str(),
            id = self.id,
            kind = self.kind.as_deref(),
            from = self.from.as_deref(),
            to = self.to.as_deref(),
            by = self.by.as_deref(),
            description = self.description.as_deref()
        );
        for child in &self.children {
            child.emit(span.id());
        }
    }
}
