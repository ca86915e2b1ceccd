//! The lab's backup worker.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use quorate_api::tls::TlsFiles;
use quorate_backup::config::{Config, Files, MariadbAccess, Metrics, RedisAccess};
use quorate_backup::repository::{Repository, RepositoryConfig};
use quorate_backup::seaweedfs::GatewayConfig;
use quorate_deploy::credentials::replace_private;
use quorate_output::{Problem, Progress};
use quorate_supervisor::config::BackupConfig;
use tokio::time::{Instant, sleep};

use super::dir::LabDir;
use super::inventory::Inventory;
use super::options::BackupOptions;
use super::spec::{Kind, LabBackup, LabSpec, ListenerKind, WORKER, WeedPorts, WeedRole};
use super::{accounts, redis, show};

const POLL: Duration = Duration::from_millis(100);

/// The backup settings from the flags, with absolute paths.
pub(super) fn settings(options: &BackupOptions) -> anyhow::Result<Option<LabBackup>> {
    let Some(location) = options.backup.as_ref().or(options.restore.as_ref()) else {
        return Ok(None);
    };
    let location = if location.contains("://") {
        location.clone()
    } else {
        absolute(Path::new(location))?.display().to_string()
    };
    Ok(Some(LabBackup {
        location,
        key_file: options.backup_key.as_deref().map(absolute).transpose()?,
        interval_s: options.backup_interval,
        drill_interval_s: options.drill_interval,
    }))
}

pub(super) fn absolute(path: &Path) -> anyhow::Result<PathBuf> {
    let resolved = path.canonicalize().or_else(|_| std::path::absolute(path));
    resolved.with_context(|| format!("resolving `{}`", path.display()))
}

pub(super) fn repository(backup: &LabBackup) -> RepositoryConfig {
    RepositoryConfig {
        location: backup.location.clone(),
        key_file: backup.key_file.clone(),
        ..RepositoryConfig::default()
    }
}

/// The supervisors' `backup` section.
pub(super) fn schedule(backup: &LabBackup) -> BackupConfig {
    let usual = BackupConfig::default();
    BackupConfig {
        interval_s: backup.interval_s.unwrap_or(usual.interval_s),
        drill_interval_s: backup.drill_interval_s.unwrap_or(usual.drill_interval_s),
        ..usual
    }
}

/// Checks new settings, and initializes the repository. An existing lab also starts while its repository is unavailable.
pub(super) async fn check(dir: &LabDir, spec: &LabSpec) -> anyhow::Result<()> {
    let Some(backup) = &spec.backup else { return Ok(()) };
    if LabSpec::load(dir)?.is_some_and(|before| before.backup == spec.backup) {
        return Ok(());
    }
    let mut paths = backup
        .key_file
        .as_deref()
        .into_iter()
        .chain([Path::new(&backup.location)]);
    if let Some(path) = paths.find(|path| path.starts_with(dir.path())) {
        let what = format!("`{}` is inside the lab, and would be lost with it", path.display());
        return Err(Problem::usage(what, "keep the repository and its key outside the lab's folder").into());
    }
    schedule(backup)
        .check()
        .map_err(|what| Problem::usage(what, "correct --backup-interval or --drill-interval"))?;
    Repository::create(&repository(backup)).await?;
    Ok(())
}

/// Writes the worker's S3 credentials, and returns its configuration.
pub(super) fn configure(dir: &LabDir, spec: &LabSpec, tls: TlsFiles) -> anyhow::Result<Config> {
    let _there_was_none = std::fs::remove_file(start_file(dir));
    let (app, credentials) = (accounts::read(dir, accounts::APP)?, dir.secret("s3-credentials"));
    let text = format!(
        "AWS_ACCESS_KEY_ID={}\nAWS_SECRET_ACCESS_KEY={}\n",
        app.user, app.password
    );
    replace_private(&credentials, text.as_bytes())?;
    let routers = spec.router_ports();
    let first = routers.first().context("the lab has no router")?;
    let listeners = |kind: ListenerKind| first.listeners.iter().filter(move |it| it.kind == kind);
    // Reversed, so that the first router of each cluster ends up in the map.
    let mariadb = routers.iter().rev().filter(|_| spec.mariadb > 0).map(|router| {
        let access = MariadbAccess {
            router: router.tunnel.clone(),
            user: accounts::ADMIN.to_owned(),
            password_file: dir.secret(accounts::ADMIN),
        };
        (router.cluster.name.clone(), access)
    });
    let redis = listeners(ListenerKind::Redis).map(|listener| {
        let access = RedisAccess {
            router: listener.address.clone(),
            user: None,
            password_file: None,
            tls: spec.redis_tls.then(|| redis::tls(dir, WORKER)),
            router_tls: None,
        };
        (listener.cluster.clone(), access)
    });
    let seaweedfs = listeners(ListenerKind::S3).map(|listener| {
        let filers = spec.weed_servers(&listener.cluster, WeedRole::Filer);
        let gateway = GatewayConfig {
            filers: filers.iter().map(WeedPorts::address).collect(),
            filers_tls: spec.seaweedfs_tls,
            endpoint: listener.address.clone(),
            credentials_file: Some(credentials.clone()),
        };
        (listener.cluster.clone(), gateway)
    });
    let roles = spec
        .processes()
        .into_iter()
        .filter(|(_, kind)| !matches!(kind, Kind::Redis | Kind::Weed(_) | Kind::Triton));
    Ok(Config {
        id: WORKER.to_owned(),
        tier: first.cluster.id.clone(),
        supervisors: spec.supervisor_ports().into_iter().map(|it| it.link).collect(),
        tls,
        repository: repository(spec.backup.as_ref().context("the lab has no repository")?),
        work_dir: dir.data(WORKER),
        mariadb: mariadb.collect(),
        mariadb_include: None,
        work_dir_mib: None,
        redis: redis.collect(),
        redis_sidecar_dir: None,
        seaweedfs: seaweedfs.collect(),
        files: Files {
            configs: roles.map(|(id, _)| dir.conf(&id)).chain([dir.spec()]).collect(),
            secrets: vec![dir.secrets(), dir.pki()],
        },
        metrics: spec
            .worker_metrics()
            .map(|it| it.parse().map(|listen| Metrics { listen }))
            .transpose()?,
    })
}

/// Exists once all engines are up. An earlier backup would fail.
fn start_file(dir: &LabDir) -> PathBuf {
    dir.control().with_file_name("engines-up")
}

pub(super) fn start_worker(dir: &LabDir, spec: &LabSpec) -> anyhow::Result<()> {
    match spec.backup {
        Some(_) => replace_private(&start_file(dir), b""),
        None => Ok(()),
    }
}

/// Returns once the worker may start.
pub(super) async fn ready(dir: &LabDir) {
    while !start_file(dir).exists() {
        sleep(POLL).await;
    }
}

/// Waits for the worker, and for the first scheduled backup if one is due.
pub(super) async fn first_backup(
    dir: &LabDir,
    spec: &LabSpec,
    limit: Duration,
    progress: &mut Progress,
) -> anyhow::Result<()> {
    let Some(backup) = &spec.backup else { return Ok(()) };
    let (client, deadline) = (show::client(&Inventory::require(dir)?)?, Instant::now() + limit);
    let mut obstacle = "the backup worker has not finished it".to_owned();
    while Instant::now() < deadline {
        sleep(POLL).await;
        let status = client.backup_status().await.unwrap_or_default();
        if !status.connected {
            progress.stage("starting the backup worker");
            continue;
        }
        if status.restoring && spec.origin.as_ref() != Some(&backup.location) {
            progress.milestone("note: the repository holds backups of another tier. Scheduled backups begin after `quorate backup create`");
            return Ok(());
        }
        let last = status.last_backup.as_ref();
        let is_covered =
            !status.clusters.is_empty() && status.clusters.iter().all(|it| it.restorable_to_unix_ms.is_some());
        let was_taken = last.is_some_and(|run| run.succeeded_unix_ms.is_some());
        if backup.interval_s == Some(0)
            || status.paused.is_some()
            || (was_taken && (is_covered || status.repository_error.is_some()))
        {
            return Ok(());
        }
        match status
            .repository_error
            .as_ref()
            .or_else(|| last.filter(|run| !run.succeeded).map(|run| &run.detail))
        {
            Some(error) => {
                obstacle.clone_from(error);
                progress.stage(format_args!("retrying the first backup: {error}"));
            }
            None => progress.stage("taking the first backup"),
        }
    }
    let what = format!(
        "the first backup was not taken within {} s: {obstacle}",
        limit.as_secs()
    );
    Err(Problem::new(
        what,
        format!("see {}; much data may need --timeout", dir.log(WORKER).display()),
    )
    .into())
}
