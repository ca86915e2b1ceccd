//! What a router reports about the requests of its Redis and S3 clients.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::RouterId;
use serde::{Deserialize, Serialize};

use crate::rest::EngineView;

/// A router checks for faults at this interval, and reports each time that it has or just had one.
pub const FAULT_INTERVAL: Duration = Duration::from_millis(500);
/// A router without faults reports at this interval, so that the supervisors can tell how many routers are content.
pub const QUIET_INTERVAL: Duration = Duration::from_secs(5);
/// A request that has waited this long for the tier is reported.
pub const LONG_WAIT: Duration = Duration::from_secs(3);
/// A request that has waited this long for the tier counts against the availability, though not against the health.
pub const DELAY_MIN: Duration = Duration::from_secs(1);
/// The most addresses in each list of a report.
pub const SERVERS_MAX: usize = 32;
/// The most clusters in a report.
pub const CLUSTERS_MAX: usize = 32;

/// A router's report on all its Redis and S3 listeners.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The router's id.
    pub router: RouterId,
    /// One for each entry of `redis` and `s3` in its configuration, in the same order in every report.
    /// While SQL clients are delayed, one for MariaDB follows.
    pub clusters: Vec<ClusterReport>,
}

/// What the clients of one cluster got in the last few seconds. All addresses are `host:port`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterReport {
    /// The cluster's engine.
    pub engine: EngineView,
    /// Some of its addresses. They identify the cluster, because a router need not know its name.
    pub addresses: BTreeSet<String>,
    /// Whether requests have failed because of the tier.
    #[serde(default)]
    pub has_failures: bool,
    /// Whether requests have waited for the tier for [`LONG_WAIT`].
    #[serde(default)]
    pub has_long_waits: bool,
    /// The latest time in which requests have waited for [`DELAY_MIN`] or more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay: Option<Delay>,
    /// The servers that the failed and long-waiting requests were for, as far as the router knows.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub failing: BTreeSet<String>,
    /// The servers that have answered none of the router's probes for several seconds.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unreachable: BTreeSet<String>,
    /// The servers that have just answered a probe. Empty unless some are `unreachable`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub reachable: BTreeSet<String>,
}

/// A time in which requests waited. It is relative to the report, so that no clocks are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delay {
    /// When the first of them began to wait.
    pub began_ms_ago: u64,
    /// When the last of them was seen waiting.
    pub ended_ms_ago: u64,
}

impl ClusterReport {
    /// Whether requests fail or wait.
    #[must_use]
    pub const fn affects_clients(&self) -> bool {
        self.has_failures || self.has_long_waits
    }

    /// Whether it reports any fault.
    #[must_use]
    pub fn has_fault(&self) -> bool {
        self.affects_clients() || self.delay.is_some() || !self.unreachable.is_empty()
    }
}
