//! The contents of the backup worker's ConfigMap and Secret.

use k8s_openapi::api::core::v1::Volume;
use quorate_api::pki::{CA_CERT, CA_KEY, ROUTERS_CERT, ROUTERS_KEY};

use crate::kubernetes::builders::{PRIVATE, item, secret_volume};
use crate::kubernetes::seaweedfs::accounts;
use crate::kubernetes::secrets::catalogue;
use crate::secrets::Kind;
use crate::secrets::state::SUFFIX;
use crate::site::quorate_yaml::layout::backup::{S3_CREDENTIALS, key, relative, router_file, router_groups};
use crate::site::quorate_yaml::layout::files::ADMIN_TOKENS;
use crate::site::quorate_yaml::layout::platform;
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

/// The secrets from which all others are derived, with their states. Only an encrypted repository gets those that the
/// worker does not need itself.
fn saved(values: &Values, backup: &Backup) -> Vec<String> {
    let is_encrypted = backup.key_secret.is_some();
    let of_platform = platform::originals(values);
    let of_stores = values.seaweedfs.iter().flat_map(|store| accounts::of(values, store));
    let of_stores = Vec::from_iter(of_stores.map(|it| it.key_file));
    let mut files = Vec::new();
    for entry in catalogue::entries(values) {
        let file = format!("secrets/{}", entry.name);
        let is_optional = matches!(entry.kind, Kind::AdminToken | Kind::Account(_))
            || of_platform.contains(&file)
            || of_stores.contains(&file);
        if is_encrypted {
            files.push(format!("{file}{SUFFIX}"));
        }
        files.extend((is_encrypted || !is_optional).then_some(file));
    }
    if is_encrypted {
        files.push(format!("secrets/{ADMIN_TOKENS}"));
        // `secrets: folder` promises that the CA key stays off the cluster; such a tier is restored with a new CA.
        if values.secrets == SecretStorage::Cluster {
            files.extend([CA_CERT, CA_KEY, ROUTERS_CERT, ROUTERS_KEY].map(|file| format!("secrets/pki/{file}")));
        }
    }
    files
}
