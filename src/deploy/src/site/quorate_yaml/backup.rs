//! The settings of the backup worker and its repository.

use std::collections::BTreeSet;

use quorate_backup::repository::RepositoryConfig;
use quorate_output::Problem;
use quorate_supervisor::config::BackupConfig;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::check::wrong;
use super::composition::is_label;
use super::placement::Placement;
use super::{Disk, FILE, Values};

/// The worker and one scratch server need this much.
const MEMORY_MIN_MIB: u32 = 512;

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

    pub(super) fn check(&self, values: &Values) -> Result<(), Problem> {
        if self.claim.is_some() == self.s3.is_some() {
            return wrong(
                "backup needs exactly one of `claim` and `s3`",
                "see \"Backups\" in docs/kubernetes.md",
            );
        }
        let clusters: Vec<&str> = values
            .router_groups()
            .chain(values.redis.iter().map(|it| it.name.as_str()))
            .chain(values.seaweedfs.iter().map(|it| it.name.as_str()))
            .collect();
        if clusters.contains(&Self::NAME) {
            return wrong(
                "a cluster named `backup` would clash with the backup worker",
                "choose another name",
            );
        }
        if let Some(name) = self
            .schedule
            .exclude
            .iter()
            .find(|name| !clusters.contains(&name.as_str()))
        {
            return wrong(
                format!("backup.schedule.exclude has {name:?}"),
                &format!("use any of {}", clusters.join(", ")),
            );
        }
        if self.memory_mib < MEMORY_MIN_MIB {
            return wrong(
                format!("backup.memory_mib is {}", self.memory_mib),
                &format!("use at least {MEMORY_MIN_MIB}"),
            );
        }
        self.check_references()?;
        if let Some(s3) = &self.s3 {
            s3.check(values)?;
        }
        self.repository()
            .validate()
            .or_else(|error| wrong(format!("backup.s3: {error}"), ""))?;
        self.schedule
            .check()
            .or_else(|error| wrong(format!("backup.schedule: {error}"), ""))
    }

    fn check_references(&self) -> Result<(), Problem> {
        for (field, name) in [
            ("claim", self.claim.as_ref()),
            ("key_secret", self.key_secret.as_ref()),
            (
                "s3.credentials_secret",
                self.s3.as_ref().map(|it| &it.credentials_secret),
            ),
            ("s3.ca_secret", self.ca_secret()),
        ] {
            // The value is not shown: it may be a key that was pasted in place of a name.
            if name.is_some_and(|name| !name.split('.').all(is_label)) {
                return wrong(
                    format!("backup.{field} is not a valid object name"),
                    "name an object in the tier's namespace",
                );
            }
            // Applying the folder could replace the only copy of the key.
            if field != "claim" && name.is_some_and(|name| name.starts_with("quorate-")) {
                return wrong(
                    format!("backup.{field} begins with `quorate-`, which is reserved for generated Secrets"),
                    "choose another name, such as `backup-key`",
                );
            }
        }
        Ok(())
    }

    pub(crate) fn warnings(&self, values: &Values) -> Vec<String> {
        let mut warnings = Vec::new();
        if self.key_secret.is_none() {
            warnings.push(format!(
                "{FILE}: without backup.key_secret, backups are unencrypted and omit the tier's passwords and keys"
            ));
        }
        let mariadb = Vec::from_iter(values.clusters.values().map(|it| &it.image));
        let redis = Vec::from_iter(values.redis.iter().map(|it| &it.image));
        for images in [mariadb, redis] {
            if BTreeSet::from_iter(&images).len() > 1 {
                warnings.push(format!(
                    "{FILE}: the backup worker runs {}. Drills and restores fail for clusters whose data that version cannot open",
                    images[0]
                ));
            }
        }
        warnings
    }
}

impl S3Repository {
    /// Catches the tier's own Services by name. The worker detects other routes to its store when it starts.
    fn check(&self, values: &Values) -> Result<(), Problem> {
        if !self.location.starts_with("s3://") {
            return wrong(
                "backup.s3.location does not begin with s3://",
                "write s3://BUCKET/PREFIX",
            );
        }
        let url = self.endpoint.as_deref().and_then(|it| reqwest::Url::parse(it).ok());
        let host = url.as_ref().and_then(reqwest::Url::host_str).unwrap_or_default();
        let is_own = values.seaweedfs.iter().any(|store| {
            let service = if store.has_default_name() { "s3" } else { &store.name };
            format!("{service}.{}.svc.{}.", values.namespace, values.cluster_domain).starts_with(&format!("{host}."))
        });
        if is_own {
            return wrong(
                format!(
                    "backup.s3.endpoint `{host}` is the tier's own store, which is unavailable when the tier is lost"
                ),
                "use a store outside the tier",
            );
        }
        Ok(())
    }
}
