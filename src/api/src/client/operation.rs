//! Operations that are safe to retry, and jobs.

use std::time::Duration;

use reqwest::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Client, ClientError};
use crate::rest::{
    ActionReply, AdoptEventRequest, BackupStatus, JobList, JobView, MaintenanceRequest, OperationReply, ReasonRequest,
};

/// Further attempts after an uncertain outcome.
const RETRIES_MAX: usize = 3;
const RETRY_DELAY: Duration = Duration::from_millis(300);

impl Client {
    /// Posts `body` to the leader. It is sent again only if it certainly had no effect.
    ///
    /// # Errors
    /// If it is refused or no leader answers.
    pub async fn post<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T, ClientError> {
        self.call(&Method::POST, path, Some(body)).await
    }

    /// Submits a Redis, SeaweedFS or backup operation. After an uncertain outcome it retries with the same idempotency key.
    ///
    /// # Errors
    /// If it is refused or no leader answers. Once an attempt was uncertain, that is the error, whatever the retries return.
    pub async fn operate(&self, path: &str, body: &impl Serialize) -> Result<OperationReply, ClientError> {
        let mut keyed = self.clone();
        keyed
            .key
            .get_or_insert_with(|| format!("{:032x}", rand::random::<u128>()));
        let uncertain = match keyed.post(path, body).await {
            Err(error) if error.is_uncertain() => error,
            certain => return certain,
        };
        for _ in 0..RETRIES_MAX {
            tokio::time::sleep(RETRY_DELAY).await;
            if let Ok(reply) = keyed.post(path, body).await {
                return Ok(reply);
            }
        }
        Err(uncertain)
    }

    /// Uses this idempotency key instead of a random one per operation.
    #[must_use]
    pub fn with_key(mut self, key: String) -> Self {
        self.key = Some(key);
        self
    }

    /// Starts or ends maintenance mode for a node.
    ///
    /// # Errors
    /// If it is refused or no leader answers.
    pub async fn maintenance(&self, request: &MaintenanceRequest) -> Result<OperationReply, ClientError> {
        let request = MaintenanceRequest {
            cluster: self.cluster_or_default(&request.cluster),
            ..request.clone()
        };
        self.post("/v1/maintenance", &request).await
    }

    /// The status of backups.
    ///
    /// # Errors
    /// If no supervisor answers, or backups are not configured.
    pub async fn backup_status(&self) -> Result<BackupStatus, ClientError> {
        self.read("/v1/backup").await
    }

    /// Records a step of an adoption as an event in the audit trail.
    ///
    /// # Errors
    /// If it is refused or no leader answers.
    pub async fn adopt_event(&self, request: &AdoptEventRequest) -> Result<ActionReply, ClientError> {
        let request = AdoptEventRequest {
            cluster: self.cluster_or_default(&request.cluster),
            ..request.clone()
        };
        self.post("/v1/adopt/events", &request).await
    }

    /// Running and recent jobs.
    ///
    /// # Errors
    /// If no supervisor answers.
    pub async fn jobs(&self) -> Result<JobList, ClientError> {
        self.read(&self.path("/v1/jobs", &[])).await
    }

    /// One job.
    ///
    /// # Errors
    /// If no supervisor answers, or the job is unknown.
    pub async fn job(&self, id: u64) -> Result<JobView, ClientError> {
        self.read(&format!("/v1/jobs/{id}")).await
    }

    /// Requests that a job stops after its current step.
    ///
    /// # Errors
    /// If it is refused or no leader answers.
    pub async fn cancel_job(&self, id: u64, request: &ReasonRequest) -> Result<OperationReply, ClientError> {
        self.operate(&format!("/v1/jobs/{id}/cancel"), request).await
    }
}
