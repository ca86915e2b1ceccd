//! Checks the `backup` section against the rest of the tier.

use std::collections::BTreeSet;

use quorate_output::Problem;

use super::{Backup, S3Repository};
use crate::site::quorate_yaml::validation::{is_object_name, wrong};
use crate::site::quorate_yaml::{FILE, Values};

/// The worker and one scratch server need this much.
const MEMORY_MIN_MIB: u32 = 512;

impl Backup {
    pub(crate) fn check(&self, values: &Values) -> Result<(), Problem> {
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
            if name.is_some_and(|name| !is_object_name(name)) {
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
