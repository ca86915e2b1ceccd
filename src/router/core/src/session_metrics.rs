//! Metrics of read/write splitting sessions. Label values are closed sets.

use metrics::{Counter, counter, describe_counter};

/// Metric handles, registered once.
#[derive(Debug)]
pub struct SessionMetrics {
    causal_fallbacks: Counter,
    downgraded: Counter,
    resolved: [Counter; 2],
    replayed: [Counter; 2],
}

impl SessionMetrics {
    /// Registers the metrics with the current recorder.
    pub(crate) fn new() -> Self {
        Self {
            causal_fallbacks: counter!("quorate_router_causal_fallbacks_total"),
            downgraded: counter!("quorate_router_reads_downgraded_total"),
            resolved: ["committed", "not_committed"]
                .map(|outcome| counter!("quorate_router_outcomes_resolved_total", "outcome" => outcome)),
            replayed: ["done", "refused"]
                .map(|outcome| counter!("quorate_router_transactions_replayed_total", "outcome" => outcome)),
        }
    }

    /// Counts a read whose replica did not reach the session's position in time.
    pub fn causal_fallback(&self) {
        self.causal_fallbacks.increment(1);
    }

    /// A read ran below its consistency level.
    pub fn read_downgraded(&self) {
        self.downgraded.increment(1);
    }

    /// Counts a write whose outcome was determined after its server was lost.
    pub fn resolved(&self, committed: bool) {
        let [yes, no] = &self.resolved;
        if committed { yes } else { no }.increment(1);
    }

    /// A transaction was replayed on a new primary, or could not be.
    pub fn replayed(&self, done: bool) {
        let [yes, no] = &self.replayed;
        if done { yes } else { no }.increment(1);
    }
}

/// Registers the help texts.
pub(crate) fn describe() {
    describe_counter!(
        "quorate_router_reads_downgraded_total",
        "Reads that ran below their consistency level because no primary reported its position."
    );
    describe_counter!(
        "quorate_router_causal_fallbacks_total",
        "Reads that went to the primary since their replica did not catch up within `reads.causal_wait_ms`."
    );
    describe_counter!(
        "quorate_router_outcomes_resolved_total",
        "Writes whose server was lost before it answered, by their outcome in the binlog."
    );
    describe_counter!(
        "quorate_router_transactions_replayed_total",
        "Open transactions at the loss of their server, by whether they could be replayed."
    );
}
