//! Metrics of the S3 router.

use metrics::{Counter, Gauge, counter, describe_counter, describe_gauge, gauge};

/// Metric handles, registered once.
pub struct S3Metrics {
    /// Connected clients.
    pub clients: Gauge,
    /// Requests.
    pub(crate) requests: Counter,
    /// Attempts that were retried or hedged.
    pub(crate) retried: Counter,
    /// Downloads that were resumed at another gateway.
    pub(crate) resumed: Counter,
    /// Requests that no gateway completed in time.
    pub(crate) failed: Counter,
    /// Responses served from the local cache.
    pub(crate) cached: Counter,
    /// Uploads that were not spooled, and so could not have been retried.
    pub(crate) unspooled: Counter,
    /// Downloads that did not match their `ETag`.
    pub(crate) mismatches: Counter,
}

impl std::fmt::Debug for S3Metrics {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("S3Metrics").finish_non_exhaustive()
    }
}

impl S3Metrics {
    /// Registers the metrics with the current recorder.
    pub fn register() -> Self {
        Self {
            clients: gauge!("quorate_router_s3_clients"),
            requests: counter!("quorate_router_s3_requests_total"),
            retried: counter!("quorate_router_s3_repeated_total"),
            resumed: counter!("quorate_router_s3_resumed_total"),
            failed: counter!("quorate_router_s3_failed_total"),
            cached: counter!("quorate_router_s3_cached_total"),
            unspooled: counter!("quorate_router_s3_unspooled_total"),
            mismatches: counter!("quorate_router_s3_checksum_mismatches_total"),
        }
    }
}

/// Registers the help texts.
pub fn describe() {
    describe_gauge!("quorate_router_s3_clients", "S3 clients that are connected.");
    describe_counter!("quorate_router_s3_requests_total", "S3 requests.");
    describe_counter!(
        "quorate_router_s3_repeated_total",
        "S3 requests retried because a gateway failed or timed out."
    );
    describe_counter!(
        "quorate_router_s3_resumed_total",
        "Downloads resumed from another gateway."
    );
    describe_counter!(
        "quorate_router_s3_failed_total",
        "S3 requests that no gateway completed in time."
    );
    describe_counter!(
        "quorate_router_s3_cached_total",
        "S3 requests served from the local cache."
    );
    describe_counter!(
        "quorate_router_s3_unspooled_total",
        "Uploads that found no space in the spool: they fail if their gateway does."
    );
    describe_counter!(
        "quorate_router_s3_checksum_mismatches_total",
        "S3 downloads that were aborted because the content did not match its ETag."
    );
}
