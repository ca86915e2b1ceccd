//! The lab's backup worker.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use quorate_backup::repository::Repository;
use quorate_deploy::credentials::{replace_private, s3_credentials};
use quorate_output::{Problem, Progress};
use tokio::time::{Instant, sleep};

use super::dir::LabDir;
use super::inventory::Inventory;
use super::options::BackupOptions;
use super::spec::{LabBackup, LabSpec, WORKER};
use super::{accounts, show};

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
    backup
        .schedule()
        .check()
        .map_err(|what| Problem::usage(what, "correct --backup-interval or --drill-interval"))?;
    Repository::create(&backup.repository()).await?;
    Ok(())
}

/// Writes the worker's S3 credentials, and holds the worker back until the engines are up.
pub(super) fn prepare(dir: &LabDir) -> anyhow::Result<()> {
    let _there_was_none = std::fs::remove_file(start_file(dir));
    let app = accounts::read(dir, accounts::APP)?;
    replace_private(
        &dir.secret(accounts::S3_CREDENTIALS),
        s3_credentials(&app.password).as_bytes(),
    )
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
