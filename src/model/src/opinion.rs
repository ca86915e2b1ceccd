//! What supervisors tell each other about Redis and SeaweedFS: nothing is done that only one of them sees.

use serde::{Deserialize, Serialize};

use crate::SupervisorId;

/// What one supervisor would do now, in the steps `S` of an engine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opinion<S> {
    /// Who says so.
    pub voter: SupervisorId,
    /// The cluster's name in the supervisors' configuration.
    pub cluster: String,
    /// The steps that are due there.
    pub steps: Vec<S>,
}
