//! The predicted effect of a policy edit.

use quorate_model::seaweedfs::Placement;

use super::schedule::Estimate;

/// The effect of a policy edit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Forecast {
    /// The bucket, the directory, or `(default)`.
    pub name: String,
    /// The replication of new data; none after a removal.
    pub rule: Option<Placement>,
    /// Volumes that get further copies.
    pub volumes: usize,
    /// Volumes that need further copies and cannot get them yet.
    pub waiting: usize,
    /// The cost of the copies.
    pub estimate: Estimate,
    /// Consequences that the operator may not expect.
    pub warnings: Vec<String>,
}
