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
    /// The servers that those requests were for, as far as the router knows.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub failing: BTreeSet<String>,
    /// The servers that have answered none of the router's probes for several seconds.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unreachable: BTreeSet<String>,
    /// The servers that have just answered a probe. Empty unless some are `unreachable`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub reachable: BTreeSet<String>,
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
        self.affects_clients() || !self.unreachable.is_empty()
    }
}
