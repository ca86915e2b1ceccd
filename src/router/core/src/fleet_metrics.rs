//! Metrics of MariaDB servers and the connections to them. Label values are closed sets and never node ids.

use std::time::Duration;

use metrics::{Counter, Gauge, counter, describe_counter, describe_gauge, gauge};

/// Metric handles, registered once.
#[derive(Debug)]
pub struct FleetMetrics {
    reads_on_primary: [Counter; 6],
    replicas: [Gauge; 4],
    lag_max: Gauge,
    monitor_failures: [Counter; 3],
    backends: [Gauge; 2],
    waiters: Gauge,
    granted: [Counter; 2],
    not_granted: [Counter; 3],
    sessions: Gauge,
}

/// Why a read went to the primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PrimaryReadReason {
    /// The route table has no replica.
    NoReplicas,
    /// The replicas lag.
    Lag,
    /// The replicas have failed.
    Failed,
    /// The primary takes its share of the reads.
    Shared,
    /// Faster than waiting for a replica.
    ShortStatement,
    /// No replica could satisfy the consistency level.
    Consistency,
}

/// Why a server's GTID position could not be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MonitorFailure {
    /// The connection attempt failed.
    Connect,
    /// The query failed.
    Query,
    /// The position moved backwards, so the server's state is not the one seen before.
    PositionRegressed,
}

/// How a session got its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Granted {
    /// An idle connection was reused.
    Idle,
    /// A new connection may be opened.
    Dial,
}

/// Why a session got no connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotGranted {
    /// The queue of waiting sessions is full.
    Full,
    /// The wait timed out.
    TimedOut,
    /// The epoch has ended.
    EpochEnded,
}

/// The route table's replicas, counted by eligibility for reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Replicas {
    /// Replicas that serve reads.
    pub eligible: u64,
    /// Replicas that are too far behind.
    pub lagging: u64,
    /// Replicas without a recent measurement.
    pub unknown: u64,
    /// Replicas with a recent failure.
    pub failed: u64,
    /// The largest lag.
    pub lag_max: Duration,
}

impl FleetMetrics {
    /// Registers the metrics with the current recorder.
    pub(crate) fn new() -> Self {
        Self {
            reads_on_primary: ["no_replicas", "lag", "failed", "shared", "light", "consistency"]
                .map(|why| counter!("quorate_router_reads_on_primary_total", "because" => why)),
            replicas: ["fit", "lagging", "unknown", "failed"]
                .map(|state| gauge!("quorate_router_replicas", "state" => state)),
            lag_max: gauge!("quorate_router_replica_lag_seconds_max"),
            monitor_failures: ["connect", "query", "went_back"]
                .map(|cause| counter!("quorate_router_monitor_failures_total", "cause" => cause)),
            backends: ["idle", "busy"].map(|state| gauge!("quorate_router_backends", "state" => state)),
            waiters: gauge!("quorate_router_backend_waiters"),
            granted: ["idle", "dial"].map(|how| counter!("quorate_router_backends_granted_total", "from" => how)),
            not_granted: ["waiters_max", "wait", "epoch"]
                .map(|why| counter!("quorate_router_backends_not_granted_total", "because" => why)),
            sessions: gauge!("quorate_router_sessions"),
        }
    }

    /// A read went to the primary.
    pub fn read_on_primary(&self, because: PrimaryReadReason) {
        let [none, lag, failed, shared, light, consistency] = &self.reads_on_primary;
        match because {
            PrimaryReadReason::NoReplicas => none.increment(1),
            PrimaryReadReason::Lag => lag.increment(1),
            PrimaryReadReason::Failed => failed.increment(1),
            PrimaryReadReason::Shared => shared.increment(1),
            PrimaryReadReason::ShortStatement => light.increment(1),
            PrimaryReadReason::Consistency => consistency.increment(1),
        }
    }

    /// A position could not be read.
    pub fn monitor_failed(&self, cause: MonitorFailure) {
        let [connect, query, went_back] = &self.monitor_failures;
        match cause {
            MonitorFailure::Connect => connect.increment(1),
            MonitorFailure::Query => query.increment(1),
            MonitorFailure::PositionRegressed => went_back.increment(1),
        }
    }

    /// A session got a connection.
    pub fn granted(&self, how: Granted) {
        let [idle, dial] = &self.granted;
        match how {
            Granted::Idle => idle.increment(1),
            Granted::Dial => dial.increment(1),
        }
    }

    /// Counts a session that got no connection.
    pub fn not_granted(&self, why: NotGranted) {
        let [full, too_long, ended] = &self.not_granted;
        match why {
            NotGranted::Full => full.increment(1),
            NotGranted::TimedOut => too_long.increment(1),
            NotGranted::EpochEnded => ended.increment(1),
        }
    }

    /// The state of the replicas.
    pub fn replicas(&self, now: Replicas) {
        let [eligible, lagging, unknown, failed] = &self.replicas;
        for (gauge, value) in [
            (eligible, now.eligible),
            (lagging, now.lagging),
            (unknown, now.unknown),
            (failed, now.failed),
        ] {
            gauge.set(gauge_value(value));
        }
        self.lag_max.set(now.lag_max.as_secs_f64());
    }

    /// Sets the numbers of idle connections, of all open connections, and of sessions that wait for one.
    pub fn backends(&self, (idle, open, waiting): (usize, usize, usize)) {
        let [idle_gauge, busy] = &self.backends;
        let count = |value: usize| gauge_value(u64::try_from(value).unwrap_or(u64::MAX));
        idle_gauge.set(count(idle));
        busy.set(count(open.saturating_sub(idle)));
        self.waiters.set(count(waiting));
    }

    /// Sets the number of client sessions.
    pub fn sessions(&self, count: usize) {
        self.sessions.set(gauge_value(u64::try_from(count).unwrap_or(u64::MAX)));
    }
}

/// Registers the help texts.
pub fn describe() {
    describe_counter!(
        "quorate_router_reads_on_primary_total",
        "Reads that went to the primary although a replica might have taken them, by reason."
    );
    describe_gauge!(
        "quorate_router_replicas",
        "Replicas of the route table, by whether they may be read."
    );
    describe_gauge!(
        "quorate_router_replica_lag_seconds_max",
        "How far the slowest measured replica is behind."
    );
    describe_counter!(
        "quorate_router_monitor_failures_total",
        "Readings of a server's position that failed, by cause."
    );
    describe_gauge!("quorate_router_backends", "Connections to servers, by state.");
    describe_gauge!(
        "quorate_router_backend_waiters",
        "Sessions that wait for a connection to a server (`pool.max_backends`)."
    );
    describe_counter!(
        "quorate_router_backends_granted_total",
        "Connections that sessions got, by whether one was idle or had to be dialled."
    );
    describe_counter!(
        "quorate_router_backends_not_granted_total",
        "Sessions that got no connection, by reason."
    );
    describe_gauge!("quorate_router_sessions", "Client sessions of the split listeners.");
}

/// A gauge's value; exact up to 2^53, far above any epoch or count here.
#[expect(clippy::cast_precision_loss, reason = "gauges are f64 by the exposition format")]
pub const fn gauge_value(value: u64) -> f64 {
    value as f64
}
