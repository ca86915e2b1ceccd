//! The backup worker's pod.

use crate::site::quorate_yaml::Values;

/// Not below `/etc/quorate`, where routers mount a read-only Secret.
pub(crate) const CONFIG: &str = "/etc/quorate-backup";
/// The tier's `secrets` directory, as it is saved.
pub(crate) const SAVED: &str = "/etc/quorate/saved/secrets";
pub(crate) const REDIS_DIR: &str = "/var/lib/redis-scratch";
/// The worker's login at a SeaweedFS cluster.
pub(crate) const S3_CREDENTIALS: &str = "s3.env";

/// The routers in the worker's pod: one per MariaDB cluster, or else the tier's.
pub(crate) fn router_groups(values: &Values) -> impl Iterator<Item = (u32, &str)> {
    let groups = values.router_groups();
    (0..).zip(groups.filter(|group| values.clusters.is_empty() || values.clusters.contains_key(*group)))
}

pub(crate) fn router_file(group: &str) -> String {
    format!("backup.{group}.yaml")
}

pub(crate) fn relative(file: &str) -> &str {
    file.strip_prefix("secrets/").unwrap_or(file)
}

/// A Secret's keys cannot contain a slash.
pub(crate) fn key(file: &str) -> String {
    relative(file).replace('/', "_")
}
