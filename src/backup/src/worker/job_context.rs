//! What every kind of job receives and returns.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use quorate_model::backup::JobOutcome;
use quorate_model::cluster::JobId;
use quorate_model::seaweedfs::PolicyFile;
use serde_json::Value;
use tokio::sync::{Semaphore, watch};

use super::tier::Tier;
use crate::Progress;

/// What a job shares with the task that reports on it.
pub(super) struct JobContext {
    pub(super) id: JobId,
    pub(super) tier: Arc<Tier>,
    pub(super) progress: Progress,
    /// Storage policies for the supervisors to commit, by cluster.
    pub(super) policies: watch::Sender<BTreeMap<String, PolicyFile>>,
    /// While the job holds the one permit, a cancellation does not drop it.
    pub(super) uninterrupted: Semaphore,
    /// Set once, when the job ends.
    pub(super) outcome: OnceLock<JobOutcome>,
}

/// The result of a job that succeeded.
pub(super) struct Done {
    pub(super) summary: String,
    pub(super) output: Value,
}
