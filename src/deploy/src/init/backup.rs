//! The backup worker.
//!
//! It saves `hosts.yaml` and `secrets`, from which `quorate init` regenerates every host. The CA is left out, so its key
//! stays off the servers, and a restored tier rejects the survivors of the old one.

use quorate_api::tls::Role;
use quorate_backup::repository::RepositoryConfig;
use serde_json::json;

use super::component::{Component, state_dir};
use super::host::{Host, LINK, client_tls};
use super::secrets::{BACKUP_CA, BACKUP_CREDENTIALS, BACKUP_KEY, REDIS, S3};
use super::settings::{Backup, FILE};
use super::{listeners, redis, seaweedfs};
use crate::credentials::s3_credentials;

fn secret(name: &str) -> String {
    format!("/etc/quorate/backup/secrets/{name}")
}

pub(super) fn repository(backup: &Backup) -> RepositoryConfig {
    RepositoryConfig {
        location: backup.repository.clone(),
        key_file: Some(secret(BACKUP_KEY).into()),
        endpoint: backup.endpoint.clone(),
        region: backup.region.clone(),
        credentials_file: backup.is_s3().then(|| secret(BACKUP_CREDENTIALS).into()),
        ca_file: None,
    }
}

/// `source` is the content of `hosts.yaml`.
pub(super) fn worker(host: &Host<'_>, backup: &Backup, source: &[u8]) -> anyhow::Result<Component> {
    let (settings, mut own) = (host.settings, Component::new("backup", "mysql", &[]));
    for file in &host.secrets.files {
        own.files.insert(secret(file), host.secrets.read(file)?.into());
    }
    let repository = RepositoryConfig {
        ca_file: (backup.is_s3() && host.secrets.has(BACKUP_CA)).then(|| secret(BACKUP_CA).into()),
        ..repository(backup)
    };
    let mut config = json!({
        "id": host.certify(&mut own, Role::Backup, "backup")?,
        "tier": settings.name,
        "supervisors": settings.endpoints(&settings.supervisors, LINK),
        "tls": own.tls(),
        "repository": repository,
        "work_dir": state_dir("backup"),
        "files": {"configs": [own.file(FILE, source)], "secrets": [own.path("secrets")]},
        "metrics": {"listen": own.listen(settings.any(9111))},
    });
    if settings.mariadb.is_some() {
        own.programs.extend(["mariadbd", "mariadb-backup"]);
        config["mariadb"][&settings.name] =
            json!({"router": listeners::tunnel(settings), "user": "admin", "password_file": secret("mariadb/admin")});
    }
    if let Some(include) = settings.mariadb.as_ref().and_then(|it| it.include.as_ref()) {
        config["mariadb_include"] = json!(include);
        config["files"]["secrets"] = json!([own.path("secrets"), include]);
    }
    if settings.redis.is_some() {
        own.programs.push("redis-server");
        config["redis"][redis::CLUSTER] = json!({"router": listeners::redis_listener(settings), "password_file": secret(REDIS), "tls": client_tls(&own, Role::Redis)});
    }
    if let Some(store) = &settings.seaweedfs {
        let login = own.file("s3.env", s3_credentials(host.secrets.read(S3)?.trim()));
        config["seaweedfs"][seaweedfs::CLUSTER] = json!({
            "endpoint": format!("http://{}", listeners::s3_listener(settings)),
            "credentials_file": login,
            "filers": settings.endpoints(store.filers(), seaweedfs::FILER_HTTP),
            "filers_tls": true,
        });
    }
    own.role::<quorate_backup::Config>(
        &config,
        include_str!("../../../../manifests/systemd/quorate-backup.service"),
    )
}
