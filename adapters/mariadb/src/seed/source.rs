//! The directory to adopt: checks its files and copies them.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use quorate_binlog::MAGIC as BINLOG_MAGIC;
use quorate_model::mariadb::ServerVersion;
use rustix::fs::{FlockOperation, fcntl_lock};
use rustix::io::Errno;

use crate::backup::BackupError;
use crate::doctor::abbreviated_list;

/// A running server holds a POSIX lock on this file.
const LOCKED_FILE: &str = "aria_log_control";
/// `mariadb-backup` renamed its files in 11.1.
const BACKUP_PREFIXES: [&str; 2] = ["xtrabackup_", "mariadb_backup_"];
/// Replication state and logs of the old server, at the top level.
const SKIPPED_EXTENSIONS: [&str; 7] = ["index", "idx", "state", "info", "pid", "err", "cnf"];
/// Schemas are one level deep, and some engines nest further. Ends a loop of symbolic links.
const DEPTH_MAX: usize = 8;

/// A stopped server's data directory, or a prepared backup.
#[derive(Debug)]
pub struct SourceDirectory {
    /// Why it cannot be adopted.
    pub obstacles: Vec<String>,
    /// The size of the files to copy.
    pub bytes: u64,
    /// Whether `mariadb-backup` wrote it.
    pub is_backup: bool,
    root: PathBuf,
    /// Relative to the root, parents first.
    directories: Vec<PathBuf>,
    files: Vec<PathBuf>,
    /// Keeps the old server from starting during the copy.
    lock: Option<File>,
}

fn file_error(path: &Path) -> impl FnOnce(io::Error) -> BackupError + use<> {
    let path = path.to_owned();
    move |source| BackupError::Files { path, source }
}

impl SourceDirectory {
    /// Checks whether a server of `version` can use the directory. Blocking.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn inspect(root: &Path, version: ServerVersion) -> Result<Self, BackupError> {
        let backup_type = backup_field(root, "checkpoints", "backup_type");
        let mut source = Self {
            obstacles: Vec::new(),
            bytes: 0,
            is_backup: backup_type.is_some(),
            root: root.to_owned(),
            directories: Vec::new(),
            files: Vec::new(),
            lock: None,
        };
        let grants = root.join("mysql/global_priv.frm");
        if !root.is_dir() || !grants.try_exists().map_err(file_error(root))? {
            source.obstacles.push(format!(
                "{} does not exist. Name the data directory of a MariaDB {} server, or an unpacked backup of one",
                grants.display(),
                version.series()
            ));
            return Ok(source);
        }
        if backup_type.is_some_and(|kind| ["full-backuped", "incremental"].contains(&kind.as_str())) {
            source.obstacles.push(
                "the backup is not prepared. Run `mariadb-backup --prepare --target-dir` on the full backup".to_owned(),
            );
        }
        if let Some(found) = written_by(root).filter(|found| found.series() != version.series()) {
            source.obstacles.push(format!(
                "the data is from MariaDB {found}, and this node runs {version}. Upgrade the older side to the same major version \
                 (with `mariadb-upgrade`), or use `quorate adopt --from`"
            ));
        }
        source.scan(Path::new(""))?;
        source.check_tablespaces();
        source.take_lock()?;
        Ok(source)
    }

    /// Follows symbolic links, so that the copy shares no file with the original.
    fn scan(&mut self, directory: &Path) -> Result<(), BackupError> {
        let (path, depth) = (self.root.join(directory), directory.components().count());
        if depth > DEPTH_MAX {
            return Err(file_error(&path)(Errno::LOOP.into()));
        }
        for entry in fs::read_dir(&path).map_err(file_error(&path))? {
            let entry = entry.map_err(file_error(&path))?;
            let (name, path) = (entry.file_name(), entry.path());
            // A link to the stopped server's socket dangles. Any other dangling link may be an unmounted schema, and is an error.
            if path.extension().is_some_and(|it| it == "sock") {
                continue;
            }
            let metadata = fs::metadata(&path).map_err(file_error(&path))?;
            let relative = directory.join(&name);
            // A dot in a schema's name is encoded, so such a directory holds snapshots or a home directory's files.
            if metadata.is_dir() && name != "lost+found" && !name.to_string_lossy().starts_with('.') {
                self.directories.push(relative.clone());
                self.scan(&relative)?;
            } else if metadata.is_file() && (depth > 0 || !is_skipped(&path)) {
                self.bytes += metadata.len();
                self.files.push(relative);
            }
        }
        Ok(())
    }

    fn check_tablespaces(&mut self) {
        let links = self
            .files
            .iter()
            .filter(|file| file.extension().is_some_and(|it| it == "isl"));
        let remote: Vec<String> = links
            .map(|file| file.with_extension("").display().to_string())
            .collect();
        if !remote.is_empty() {
            self.obstacles.push(format!(
                "tables are stored outside the directory: {}. Recreate them without DATA DIRECTORY, or use `quorate adopt --from`",
                abbreviated_list(&remote)
            ));
        }
        if !self
            .files
            .iter()
            .any(|file| file.to_string_lossy().starts_with("ibdata"))
        {
            self.obstacles.push(
                "InnoDB's system tablespace (ibdata1) is missing. Link InnoDB's files into the directory, or adopt a backup".to_owned(),
            );
        }
    }

    fn take_lock(&mut self) -> Result<(), BackupError> {
        let path = self.root.join(LOCKED_FILE);
        let file = File::open(&path).map_err(file_error(&path))?;
        match fcntl_lock(&file, FlockOperation::NonBlockingLockShared) {
            Ok(()) => self.lock = Some(file),
            Err(Errno::AGAIN | Errno::ACCESS) => {
                self.obstacles.push(
                    "a server is running on the directory. Shut it down, or use `quorate adopt --from`".to_owned(),
                );
            }
            Err(error) => return Err(file_error(&path)(error.into())),
        }
        Ok(())
    }

    /// Creates `target` as a copy. With `consume`, files are moved where the file system allows it. Blocking.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn copy_to(mut self, target: &Path, consume: bool) -> Result<(), BackupError> {
        for directory in &self.directories {
            let path = target.join(directory);
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(&path)
                .map_err(file_error(&path))?;
        }
        // Closing any descriptor of the locked file releases the lock, so it comes last.
        self.files.sort_by_key(|file| file == Path::new(LOCKED_FILE));
        for file in &self.files {
            let (from, to) = (self.root.join(file), target.join(file));
            if !consume || from.is_symlink() || fs::rename(&from, &to).is_err() {
                fs::copy(&from, &to).map_err(file_error(&from))?;
            }
            // Backups are often read-only.
            fs::set_permissions(&to, fs::Permissions::from_mode(0o660)).map_err(file_error(&to))?;
        }
        drop(self.lock);
        Ok(())
    }
}

/// Whether a file at the top level belongs to the old server and not to its data. Binlogs can have any name.
fn is_skipped(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let extension = path.extension().unwrap_or_default().to_string_lossy();
    let is_binlog = || {
        let mut magic = [0; 4];
        let is_numbered = extension.parse::<u64>().is_ok();
        is_numbered
            && File::open(path)
                .and_then(|mut file| file.read_exact(&mut magic))
                .is_ok()
            && magic == BINLOG_MAGIC
    };
    BACKUP_PREFIXES
        .iter()
        .chain(&["quorate-", "ibtmp"])
        .any(|prefix| name.starts_with(*prefix))
        || SKIPPED_EXTENSIONS.contains(&&*extension)
        || is_binlog()
}

fn backup_field(root: &Path, file: &str, key: &str) -> Option<String> {
    let text = BACKUP_PREFIXES
        .iter()
        .find_map(|prefix| fs::read_to_string(root.join(format!("{prefix}{file}"))).ok())?;
    let (_, value) = text
        .lines()
        .filter_map(|line| line.split_once('='))
        .find(|(name, _)| name.trim() == key)?;
    Some(value.trim().to_owned())
}

/// The newest version on record: an upgrade leaves the older files behind.
fn written_by(root: &Path) -> Option<ServerVersion> {
    let upgrades = ["mysql_upgrade_info", "mariadb_upgrade_info"].map(|file| fs::read_to_string(root.join(file)).ok());
    let texts = upgrades
        .into_iter()
        .flatten()
        .chain(backup_field(root, "info", "server_version"));
    let versions = texts.filter_map(|text| {
        let mut numbers = text
            .split(|it: char| !it.is_ascii_digit())
            .map(|number| number.parse().ok());
        Some(ServerVersion::new(numbers.next()??, numbers.next()??, numbers.next()??))
    });
    versions.max()
}

#[cfg(test)]
mod tests {
    use super::*;

    const VERSION: ServerVersion = ServerVersion::new(10, 11, 19);

    fn directory(files: &[(&str, &[u8])]) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        let base: [(&str, &[u8]); 2] = [("mysql/global_priv.frm", b""), (LOCKED_FILE, b"")];
        for (name, content) in base.iter().chain(files) {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        root
    }

    #[test]
    fn all_obstacles_are_listed_together() {
        let root = directory(&[
            ("mariadb_backup_checkpoints", b"backup_type = full-backuped\n"),
            ("mariadb_backup_info", b"server_version = 11.8.3-MariaDB-log\n"),
            ("mysql_upgrade_info", b"10.11.19-MariaDB"),
            ("shop/orders.isl", b"/elsewhere/orders.ibd"),
        ]);
        let found = SourceDirectory::inspect(root.path(), VERSION)
            .unwrap()
            .obstacles
            .join("\n");
        for expected in ["not prepared", "from MariaDB 11.8.3", "shop/orders", "ibdata1"] {
            assert!(found.contains(expected), "{expected}: {found}");
        }
    }

    #[test]
    fn the_copy_has_no_links_and_no_replication_state() {
        let root = directory(&[
            ("ibdata1", b"data"),
            ("aria_log.00000001", b"aria"),
            ("host-bin.000007", &BINLOG_MAGIC),
            ("master.info", b"password"),
            ("quorate-identity.json", b"{}"),
        ]);
        let (elsewhere, target) = (directory(&[("t.ibd", b"rows")]), tempfile::tempdir().unwrap());
        std::os::unix::fs::symlink(elsewhere.path(), root.path().join("shop")).unwrap();
        let source = SourceDirectory::inspect(root.path(), VERSION).unwrap();
        assert!(source.obstacles.is_empty(), "{source:?}");
        source.copy_to(target.path(), false).unwrap();
        let mut names: Vec<_> = fs::read_dir(target.path())
            .unwrap()
            .map(|it| it.unwrap().file_name())
            .collect();
        names.sort();
        assert_eq!(names, ["aria_log.00000001", LOCKED_FILE, "ibdata1", "mysql", "shop"]);
        assert!(!target.path().join("shop").is_symlink());
        assert_eq!(fs::read(target.path().join("shop/t.ibd")).unwrap(), b"rows");
    }
}
