//! Pods with access to the backup repository: the worker's, and those of the restore Jobs.

use k8s_openapi::api::core::v1::{Container, PodSpec, Volume};

use crate::kubernetes::builders::{
    PRIVATE, append, claim_volume, config_map_volume, item, mount, projected_volume, secret_env, secret_source,
};
use crate::kubernetes::tier::{self, MYSQL, PROGRAM, PROGRAM_DIR};
use crate::site::quorate_yaml::layout::backup::CONFIG;
use crate::site::quorate_yaml::layout::files::CA;
use crate::site::quorate_yaml::{Backup, Values};

/// `quorate ARGUMENTS`, with the worker's configuration.
pub(super) fn command(mut arguments: Vec<String>) -> Vec<String> {
    arguments.insert(0, PROGRAM.to_owned());
    arguments.push(format!("--config={CONFIG}/backup.yaml"));
    arguments
}

/// A pod whose container `main` has the repository, its keys, and the volumes `own` at their paths.
pub(super) fn pod(values: &Values, backup: &Backup, mut main: Container, own: Vec<(&str, Volume)>) -> PodSpec {
    let mut volumes = vec![(CONFIG, config_map_volume("config", Backup::FILES))];
    if let Some(claim) = &backup.claim {
        volumes.push((Backup::CLAIM_PATH, claim_volume("repository", claim)));
    }
    let keys = [(backup.key_secret.as_ref(), "key"), (backup.ca_secret(), CA)].into_iter();
    let keys = Vec::from_iter(keys.filter_map(|(secret, key)| Some(secret_source(secret?, [item(key, key)]))));
    if !keys.is_empty() {
        volumes.push((Backup::KEYS_PATH, projected_volume("keys", PRIVATE, keys)));
    }
    volumes.extend(own);
    let mounts = main
        .volume_mounts
        .insert(vec![mount("program", PROGRAM_DIR), mount("tmp", "/tmp")]);
    mounts.extend(volumes.iter().map(|(path, volume)| mount(&volume.name, path)));
    if let Some(s3) = &backup.s3 {
        let keys = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
        append(
            &mut main.env,
            keys.map(|key| secret_env(key, &s3.credentials_secret, key)),
        );
    }
    PodSpec {
        enable_service_links: Some(false),
        ..tier::server_pod(values, MYSQL, main, volumes.into_iter().map(|(_, it)| it).collect())
    }
}
