//! The settings of the backup worker and its repository.

mod check;

use quorate_backup::repository::RepositoryConfig;
use quorate_supervisor::config::BackupConfig;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::disk::Disk;
use super::placement::Placement;

/// Backups of all clusters. Set either `claim` or `s3`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Backup {
    /// Your `PersistentVolumeClaim` on storage outside the tier. The repository is its directory `quorate`.
    pub(crate) claim: Option<String>,
    /// An S3 store outside the tier.
    pub(crate) s3: Option<S3Repository>,
    /// Your Secret whose key `key` is the output of `quorate backup keygen`. Without it, backups are unencrypted and omit the secrets.
    pub(crate) key_secret: Option<String>,
    /// The supervisors' `backup` section: schedule and retention.
    pub(crate) schedule: BackupConfig,
    /// Space for drills and restores: an `emptyDir`, or with a storage class an ephemeral volume. Unless set, it is as large as
    /// the largest MariaDB disk, and at least 100Gi.
    pub(crate) scratch: Disk,
    /// Memory limit of the worker and its scratch MariaDB servers, in MiB.
    pub(crate) memory_mib: u32,
    /// Node selector, tolerations and resources of the worker.
    #[serde(skip_serializing_if = "Placement::is_empty")]
    pub(crate) pod: Placement,
}

/// A repository in an S3 store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct S3Repository {
    /// `s3://BUCKET/PREFIX`.
    pub(crate) location: String,
    /// The store's URL, unless it is Amazon S3.
    pub(crate) endpoint: Option<String>,
    /// The bucket's region.
    pub(crate) region: Option<String>,
    /// Your Secret with the keys `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`.
    pub(crate) credentials_secret: String,
    /// Your Secret with the key `ca.crt`, for an endpoint with a private CA.
    pub(crate) ca_secret: Option<String>,
}

impl Default for Backup {
    fn default() -> Self {
        Self {
            claim: None,
            s3: None,
            key_secret: None,
            schedule: BackupConfig::default(),
            scratch: Disk::default(),
            memory_mib: 1024,
            pod: Placement::default(),
        }
    }
}

impl Backup {
    /// The name of the worker, its Deployment and its certificate.
    pub(crate) const NAME: &str = "backup";
    /// The name of its ConfigMap and Secret.
    pub(crate) const FILES: &str = "quorate-backup";
    /// Where pods mount `claim`.
    pub(crate) const CLAIM_PATH: &str = "/repository";
    /// Where pods mount `key_secret` and `ca_secret`.
    pub(crate) const KEYS_PATH: &str = "/etc/quorate/repository";

    pub(crate) fn ca_secret(&self) -> Option<&String> {
        self.s3.as_ref()?.ca_secret.as_ref()
    }

    /// The repository as pods see it. S3 credentials come from their environment.
    pub(crate) fn repository(&self) -> RepositoryConfig {
        let s3 = self.s3.as_ref();
        RepositoryConfig {
            location: s3.map_or_else(|| format!("{}/quorate", Self::CLAIM_PATH), |it| it.location.clone()),
            key_file: self
                .key_secret
                .as_ref()
                .map(|_| format!("{}/key", Self::KEYS_PATH).into()),
            endpoint: s3.and_then(|it| it.endpoint.clone()),
            region: s3.and_then(|it| it.region.clone()),
            credentials_file: None,
            ca_file: self.ca_secret().map(|_| format!("{}/ca.crt", Self::KEYS_PATH).into()),
        }
    }
}
