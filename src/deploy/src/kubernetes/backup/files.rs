//! The contents of the backup worker's ConfigMap and Secret.

use k8s_openapi::api::core::v1::Volume;
use quorate_api::pki::{CA_CERT, CA_KEY, ROUTERS_CERT, ROUTERS_KEY};

use crate::kubernetes::builders::{PRIVATE, item, secret_volume};
use crate::site::quorate_yaml::layout::backup::{S3_CREDENTIALS, key, relative, router_file, router_groups};
use crate::site::quorate_yaml::layout::files::{ADMIN_TOKEN, ADMIN_TOKENS, PASSWORDS};
use crate::site::quorate_yaml::layout::{platform, redis, seaweedfs};
use crate::site::quorate_yaml::{Backup, FILE, LOCK_FILE, SecretStorage, Values};

/// The files of the ConfigMap.
pub(crate) fn config_entries(values: &Values) -> Vec<String> {
    let routers = router_groups(values).map(|(_, group)| format!("config/{}", router_file(group)));
    routers
        .chain([FILE, LOCK_FILE, "config/backup.yaml"].map(str::to_owned))
        .collect()
}

/// The files of the Secret as `KEY=PATH`, apart from the worker's certificate.
pub(crate) fn secret_entries(values: &Values, backup: &Backup) -> Vec<String> {
    let logins = values.seaweedfs.iter().map(|store| store.secret_file(S3_CREDENTIALS));
    let files = saved(values, backup).into_iter().chain(logins);
    files.map(|file| format!("{}={file}", key(&file))).collect()
}

/// A volume that lays the Secret out as the tier's `secrets` directory.
pub(super) fn saved_volume(values: &Values, backup: &Backup) -> Volume {
    let items = Vec::from_iter(
        saved(values, backup)
            .iter()
            .map(|file| item(&key(file), relative(file))),
    );
    secret_volume("saved", Backup::FILES, PRIVATE, Some(items))
}

/// The secrets from which all others are derived.
fn saved(values: &Values, backup: &Backup) -> Vec<String> {
    let mut files = Vec::new();
    for cluster in values.clusters.keys() {
        files.extend(PASSWORDS.map(|account| format!("secrets/{cluster}/{account}")));
    }
    files.extend(values.redis.iter().map(|it| it.secret_file(redis::PASSWORD)));
    for store in values.seaweedfs.iter() {
        files.extend([seaweedfs::PASSWORD, seaweedfs::KEY].map(|file| store.secret_file(file)));
    }
    if backup.key_secret.is_some() {
        files.extend([ADMIN_TOKEN, ADMIN_TOKENS].map(|file| format!("secrets/{file}")));
        files.extend(platform::originals(values));
        // `secrets: folder` promises that the CA key stays off the cluster; such a tier is restored with a new CA.
        if values.secrets == SecretStorage::Cluster {
            files.extend([CA_CERT, CA_KEY, ROUTERS_CERT, ROUTERS_KEY].map(|file| format!("secrets/pki/{file}")));
        }
    }
    files
}
