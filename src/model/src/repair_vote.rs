//! Votes on Redis and SeaweedFS repairs, so that no repair depends on one supervisor's observation alone.

use serde::{Deserialize, Serialize};

use crate::SupervisorId;

/// The repair steps `S` that one supervisor proposes now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairVote<S> {
    /// The voting supervisor.
    pub voter: SupervisorId,
    /// The cluster's name in the supervisors' configuration.
    pub cluster: String,
    /// The steps that it considers due.
    pub steps: Vec<S>,
}
