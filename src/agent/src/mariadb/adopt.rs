//! Installs a copy of an existing data directory on a node whose agent has not run yet. New supervisors then start the cluster from it.
//!
//! The copy is converted in a work directory and renamed into place, so an interrupted run leaves the node empty.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use quorate_mariadb::Layout;
use quorate_mariadb::backup::{Adoption, BackupError, Tools, adopt, mark_complete};
use quorate_mariadb::config::{Include, ServerConfig};
use quorate_mariadb::install::init_file_sql;
use quorate_mariadb::process::Launch;
use quorate_mariadb::secrets::Secrets;
use quorate_mariadb::seed::{SourceDirectory, convert};
use quorate_model::Epoch;
use quorate_model::mariadb::{Gtid, GtidSet, space_for_copy};
use serde::Serialize;

use crate::error::Error;
use crate::host::durable_store::DurableStore;
use crate::mariadb::config::Config;
use crate::mariadb::prepare::{find_binaries, new_identity};
use crate::mariadb::tuning;

/// Name of the work directory in the node's home.
const WORK_DIR: &str = "adopting";
/// Timeout for starting the server, including crash recovery.
const START_TIMEOUT: Duration = Duration::from_secs(1800);
/// With these, the server would open the original's files instead of the copy's.
const PATH_OPTIONS: [&str; 4] = [
    "innodb_data_home_dir",
    "innodb_log_group_home_dir",
    "innodb_undo_directory",
    "aria_log_dir_path",
];

/// The result of [`adopt_datadir`].
#[derive(Debug, Serialize)]
pub struct Adopted {
    /// The node's data directory.
    pub datadir: PathBuf,
    /// The size of the copy.
    pub bytes: u64,
    /// What was changed in the copy, or needs the operator's attention.
    pub notes: Vec<String>,
}

/// Why a directory was not adopted. The node has no new data then.
#[derive(Debug, thiserror::Error)]
pub enum AdoptError {
    /// The checks failed. Each entry names its fix.
    #[error("{}", .0.join("\n"))]
    Obstacles(Vec<String>),
    /// The node's settings, programs or files are unusable.
    #[error(transparent)]
    Node(#[from] Error),
    /// Copying or converting failed.
    #[error(transparent)]
    Copy(#[from] BackupError),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    DryRun,
    Copy,
    Move,
}

/// Deletes the work directory on drop. Holds the lock that excludes a second adoption.
struct WorkDir {
    path: PathBuf,
    home: File,
}

impl WorkDir {
    fn create(home: &Path) -> Result<Self, AdoptError> {
        let lock = fs::create_dir_all(home)
            .and_then(|()| File::open(home))
            .map_err(file_error(home))?;
        // Some network file systems cannot lock a directory; that is no reason to refuse.
        if matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
            return Err(AdoptError::Obstacles(vec![format!(
                "another adoption is running in {}. Wait for it",
                home.display()
            )]));
        }
        let path = home.join(WORK_DIR);
        if path.exists() {
            fs::remove_dir_all(&path).map_err(file_error(&path))?;
        }
        fs::create_dir(&path).map_err(file_error(&path))?;
        Ok(Self { path, home: lock })
    }
}

impl Drop for WorkDir {
    fn drop(&mut self) {
        let _removed_by_the_next_run = fs::remove_dir_all(&self.path);
    }
}

fn file_error(path: &Path) -> impl FnOnce(io::Error) -> BackupError + use<> {
    let path = path.to_owned();
    move |source| BackupError::Files { path, source }
}

fn refuse(obstacles: Vec<String>) -> Result<(), AdoptError> {
    if obstacles.is_empty() {
        Ok(())
    } else {
        Err(AdoptError::Obstacles(obstacles))
    }
}

async fn blocking<T: Send + 'static>(
    path: &Path,
    work: impl FnOnce(&Path) -> Result<T, BackupError> + Send + 'static,
) -> Result<T, BackupError> {
    let owned = path.to_owned();
    tokio::task::spawn_blocking(move || work(&owned))
        .await
        .map_err(io::Error::other)
        .map_err(file_error(path))?
}

/// Makes a copy of `source`, a stopped server's directory or a prepared backup, the data of the node that `config` describes.
/// A dry run converts the copy too, and then deletes it. `source` is never modified.
///
/// # Errors
/// See [`AdoptError`].
pub fn adopt_datadir<'a>(
    config: &'a Config,
    source: &'a Path,
    dry_run: bool,
) -> LocalBoxFuture<'a, Result<Adopted, AdoptError>> {
    Box::pin(async move { Box::pin(run(config, source, if dry_run { Mode::DryRun } else { Mode::Copy })).await })
}

/// As [`adopt_datadir`], but moves the files out of `source`, a temporary directory on the node's volume.
///
/// # Errors
/// See [`AdoptError`]. `source` may be incomplete afterwards.
pub fn adopt_scratch_datadir<'a>(
    config: &'a Config,
    source: &'a Path,
) -> LocalBoxFuture<'a, Result<Adopted, AdoptError>> {
    Box::pin(async move { Box::pin(run(config, source, Mode::Move)).await })
}

async fn run(config: &Config, source: &Path, mode: Mode) -> Result<Adopted, AdoptError> {
    let secrets = Secrets::from_dir(&config.secrets_dir).map_err(Error::Secrets)?;
    let (binaries, version) = find_binaries(config).await?;
    let home = std::path::absolute(&config.server.home).map_err(file_error(&config.server.home))?;
    refuse(overlap(source, &home).into_iter().collect())?;
    let work = WorkDir::create(&home)?;
    let identity = new_identity(config);
    let state_store = DurableStore::new(&home, identity.cluster.clone(), identity.node.clone());

    let source = blocking(source, move |path| SourceDirectory::inspect(path, version)).await?;
    let (bytes, is_backup) = (source.bytes, source.is_backup);
    let mut server = tuning::server_config(config);
    let mut obstacles = source.obstacles.clone();
    let to_copy = if mode == Mode::Move { 0 } else { bytes };
    obstacles.extend(node_obstacles(&home, &state_store, to_copy)?);
    obstacles.extend(apply_include(config, &binaries.server, &mut server).await.err());
    refuse(obstacles)?;

    // The node's own socket is free, but may be in a directory that only its service creates.
    let layout = Layout::below(&work.path).with_socket(work.path.join("s"));
    server.layout = if layout.socket_fits() {
        layout
    } else {
        layout.with_socket(server.layout.socket())
    };
    server.init_sql = init_file_sql(&secrets);
    let copy = server.layout.datadir();
    blocking(&copy, move |path| source.copy_to(path, mode == Mode::Move)).await?;
    let launch = Launch {
        binaries,
        layout: server.layout.clone(),
        run_as: config.server.run_as.clone(),
    };
    // The range is above the server ids that rebuilt nodes choose.
    let state: GtidSet = [Gtid::seed(rand::random_range(1 << 31..u32::MAX))]
        .into_iter()
        .collect();
    let adoption = Adoption {
        launch: &launch,
        config: &server,
        account: &secrets.agent,
        state: &state,
        limit: START_TIMEOUT,
    };
    let conversion = Box::pin(convert(&adoption, &secrets, is_backup)).await?;
    refuse(conversion.obstacles)?;
    Box::pin(adopt(adoption)).await?;

    let datadir = Layout::below(&home).datadir();
    if mode != Mode::DryRun {
        let run_as = launch.run_as;
        blocking(&copy, move |path| mark_complete(path, &identity, run_as.as_deref())).await?;
        state_store.load_or_create(false).map_err(Error::StateFile)?;
        // Fails if an agent has created a data directory meanwhile.
        fs::rename(&copy, &datadir)
            .and_then(|()| work.home.sync_all())
            .map_err(file_error(&datadir))?;
    }
    Ok(Adopted {
        datadir,
        bytes,
        notes: conversion.notes,
    })
}

/// Checked before anything is created or deleted in the home directory.
fn overlap(source: &Path, home: &Path) -> Option<String> {
    let source = source.canonicalize().ok()?;
    let existing = home.ancestors().find_map(|path| path.canonicalize().ok())?;
    (existing.starts_with(&source) || source.starts_with(existing.join(WORK_DIR))).then(|| {
        format!(
            "{} overlaps `server.home` ({}). Use separate directories",
            source.display(),
            home.display()
        )
    })
}

fn node_obstacles(home: &Path, state_store: &DurableStore, bytes: u64) -> Result<Vec<String>, AdoptError> {
    let mut obstacles = Vec::new();
    let datadir = Layout::below(home).datadir();
    if let Some(durable) = state_store
        .load()
        .map_err(Error::StateFile)?
        .filter(|it| it.promised > Epoch::ZERO)
    {
        obstacles.push(format!(
            "this node belongs to a cluster that has already started (epoch {}). Adoption needs new supervisors and an empty \
             `server.home` on every node; `quorate adopt --from` loads data into a running cluster",
            durable.promised
        ));
    } else if fs::read_dir(&datadir).is_ok_and(|mut entries| entries.next().is_some()) {
        obstacles.push(format!(
            "{} is not empty. Stop the agent and move that directory away",
            datadir.display()
        ));
    }
    let disk = rustix::fs::statvfs(home)
        .map_err(io::Error::from)
        .map_err(file_error(home))?;
    let (free, needed) = (
        disk.f_bavail.saturating_mul(disk.f_frsize) >> 20,
        space_for_copy(bytes) >> 20,
    );
    if free < needed {
        obstacles.push(format!(
            "the copy needs {needed} MiB, and {} has {free} MiB free. Enlarge the volume",
            home.display()
        ));
    }
    // The other nodes are built with these programs.
    obstacles.extend(Tools::discover().err().map(|error| error.to_string()));
    Ok(obstacles)
}

async fn apply_include(config: &Config, mariadbd: &Path, server: &mut ServerConfig) -> Result<(), String> {
    let Some(file) = &config.server.include else {
        return Ok(());
    };
    let describe = |error| format!("server.include: {error}");
    let include = Include::read(mariadbd, &config.server.home, file)
        .await
        .map_err(describe)?;
    if let Some((name, _)) = include.last_of(&PATH_OPTIONS) {
        return Err(format!(
            "server.include sets {name}, but all files must be in the data directory. Remove it"
        ));
    }
    tuning::apply_include(config, mariadbd, server)
        .await
        .map(drop)
        .map_err(describe)
}
