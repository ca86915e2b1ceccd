//! The router's metrics. Label values are closed sets, which bounds their cardinality.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use metrics::{
    Counter, Gauge, Histogram, Label, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram,
    with_local_recorder,
};
use metrics_exporter_prometheus::{BuildError, PrometheusBuilder, PrometheusHandle, PrometheusRecorder};

use crate::fleet_metrics::{self, FleetMetrics};
use crate::labelled::Labelled;
use crate::listener::Port;
use crate::session_metrics::{self, SessionMetrics};

const HOLD_BUCKETS_S: [f64; 10] = [0.001, 0.005, 0.02, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0];

/// Every metric of one router. Handles are made once; nothing is looked up by name while serving.
pub struct Metrics {
    recorder: Arc<PrometheusRecorder>,
    handle: PrometheusHandle,
    /// Outcomes in read/write splitting sessions.
    pub sessions: SessionMetrics,
    /// Servers and connections to them.
    pub fleet: FleetMetrics,
    /// Client connections now.
    pub connections: Gauge,
    /// Client connections that wait now.
    pub held_connections: Gauge,
    /// The epoch of the route table in use.
    pub epoch: Gauge,
    /// The epoch below which no connection is left, as reported to the supervisors.
    pub(crate) confirmed: Gauge,
    /// Links up.
    pub links: Gauge,
    /// Expiry time of the router's own certificate.
    pub certificate_expiry: Gauge,
    /// From accepting a client until it has a server.
    pub hold_seconds: Histogram,
    /// Connections ended because their epoch ended.
    pub closed_by_epoch_change: Counter,
    /// Failures to write the state file.
    pub(crate) disk_failures: Counter,
    /// Bytes from clients to servers.
    pub bytes_up: Counter,
    /// Bytes from servers to clients.
    pub bytes_down: Counter,
    opened: [Counter; 3],
    refused: [Counter; 4],
    proxy_failures: [Counter; 4],
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metrics").finish_non_exhaustive()
    }
}

/// Why a client was refused with an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refused {
    /// `max_connections`.
    Full,
    /// `hold_max`.
    HoldFull,
    /// `hold_wait_ms`.
    HoldExpired,
    /// The router is shutting down.
    Stopping,
}

/// Why a connection through an agent's proxy failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProxyFailure {
    /// The TCP connection failed.
    Connect,
    /// The TLS handshake or the exchange of frames failed.
    Handshake,
    /// The proxy refused the connection.
    Refused,
    /// The attempt timed out.
    Timeout,
}

impl Metrics {
    /// Registers everything with a recorder of its own, so that several routers fit into one process.
    pub fn new() -> Result<Self, BuildError> {
        let recorder = Arc::new(PrometheusBuilder::new().set_buckets(&HOLD_BUCKETS_S)?.build_recorder());
        let handle = recorder.handle();
        with_local_recorder(&*recorder, describe);
        Ok(with_local_recorder(&*recorder, || Self {
            recorder: recorder.clone(),
            handle,
            sessions: SessionMetrics::new(),
            fleet: FleetMetrics::new(),
            connections: gauge!("quorate_router_connections"),
            held_connections: gauge!("quorate_router_held_connections"),
            epoch: gauge!("quorate_router_epoch"),
            confirmed: gauge!("quorate_router_confirmed_epoch"),
            links: gauge!("quorate_router_links"),
            certificate_expiry: gauge!("quorate_router_certificate_expiry_timestamp_seconds"),
            hold_seconds: histogram!("quorate_router_hold_seconds"),
            closed_by_epoch_change: counter!("quorate_router_cut_connections_total"),
            disk_failures: counter!("quorate_router_state_file_failures_total"),
            bytes_up: counter!("quorate_router_bytes_total", "direction" => "to_server"),
            bytes_down: counter!("quorate_router_bytes_total", "direction" => "to_client"),
            opened: [Port::Rw, Port::Ro, Port::Tunnel]
                .map(|port| counter!("quorate_router_opened_total", "listener" => port.name())),
            refused: ["max_connections", "hold_max", "hold_wait", "stopping"]
                .map(|why| counter!("quorate_router_refused_total", "limit" => why)),
            proxy_failures: ["connect", "talk", "refused", "timeout"]
                .map(|why| counter!("quorate_router_door_failures_total", "cause" => why)),
        }))
    }

    /// Adds the descriptions of a protocol's own metrics.
    pub fn describe(&self, descriptions: fn()) {
        with_local_recorder(&*self.recorder, descriptions);
    }

    /// Registers one set of metrics for each of an engine's `listeners`. Only several sets get the label `listener`, and an engine that
    /// is not configured still reports zeros: both keep the series of earlier releases.
    pub fn per_listener<T>(&self, listeners: &[SocketAddr], register: fn() -> T) -> Vec<Arc<T>> {
        let inner = &*self.recorder;
        let with = |labels| Arc::new(with_local_recorder(&Labelled { inner, labels }, register));
        if listeners.len() < 2 {
            return vec![with(Vec::new())];
        }
        listeners
            .iter()
            .map(|address| with(vec![Label::new("listener", address.to_string())]))
            .collect()
    }

    /// Counts a client that was connected to a server.
    pub fn opened(&self, port: Port) {
        let [rw, ro, tunnel] = &self.opened;
        match port {
            Port::Rw => rw.increment(1),
            Port::Ro => ro.increment(1),
            Port::Tunnel => tunnel.increment(1),
        }
    }

    /// Counts a refused client.
    pub fn refused(&self, why: Refused) {
        let [full, hold_full, hold_expired, stopping] = &self.refused;
        match why {
            Refused::Full => full.increment(1),
            Refused::HoldFull => hold_full.increment(1),
            Refused::HoldExpired => hold_expired.increment(1),
            Refused::Stopping => stopping.increment(1),
        }
    }

    /// Counts a failed connection attempt to an agent's proxy.
    pub fn proxy_failed(&self, why: ProxyFailure) {
        let [connect, handshake, refused, timeout] = &self.proxy_failures;
        match why {
            ProxyFailure::Connect => connect.increment(1),
            ProxyFailure::Handshake => handshake.increment(1),
            ProxyFailure::Refused => refused.increment(1),
            ProxyFailure::Timeout => timeout.increment(1),
        }
    }

    /// Prometheus text.
    pub fn render(&self) -> String {
        self.handle.run_upkeep();
        self.handle.render()
    }

    /// Merges histogram samples, which would otherwise accumulate between scrapes.
    pub(crate) fn upkeep(&self) {
        self.handle.run_upkeep();
    }
}

fn describe() {
    session_metrics::describe();
    fleet_metrics::describe();
    describe_gauge!("quorate_router_connections", "Client connections that have a server.");
    describe_gauge!(
        "quorate_router_held_connections",
        "Client connections that wait for a server."
    );
    describe_gauge!("quorate_router_epoch", "Epoch that is followed.");
    describe_gauge!(
        "quorate_router_confirmed_epoch",
        "Epoch below which no connection is left, as reported to supervisors."
    );
    describe_gauge!("quorate_router_links", "Supervisors that are connected.");
    describe_gauge!(
        "quorate_router_certificate_expiry_timestamp_seconds",
        "When this router's certificate expires."
    );
    describe_histogram!(
        "quorate_router_hold_seconds",
        "From accepting a client until it has a server."
    );
    describe_counter!("quorate_router_opened_total", "Clients that got a server, by listener.");
    describe_counter!(
        "quorate_router_refused_total",
        "Clients that got an error, by the limit that was reached."
    );
    describe_counter!(
        "quorate_router_cut_connections_total",
        "Connections ended because their epoch ended."
    );
    describe_counter!(
        "quorate_router_door_failures_total",
        "Failed connection attempts to agents, by cause."
    );
    describe_counter!("quorate_router_bytes_total", "Bytes relayed, by direction.");
    describe_counter!(
        "quorate_router_state_file_failures_total",
        "Failures to persist the route table."
    );
}
