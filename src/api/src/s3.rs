//! What a router reports about its S3 listeners.

use std::time::Duration;

use quorate_model::RouterId;
use serde::{Deserialize, Serialize};

/// A router repeats its report at this interval for as long as the fault lasts.
pub const REPORT_INTERVAL: Duration = Duration::from_secs(2);

/// A router's report that it passes on the gateways' listings unchecked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The router's id.
    pub router: RouterId,
    /// The reason.
    pub listing_fault: ListingFault,
}

/// Why a router cannot answer listings from the filers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ListingFault {
    /// Its configuration names no filer.
    NoFilers,
    /// No filer has answered since the router started.
    Unreached,
    /// The filers refuse to list a directory.
    Refused,
    /// The filers have no directory `/buckets`.
    BucketsElsewhere,
    /// The metadata store does not sort names by their bytes.
    Unordered,
}
