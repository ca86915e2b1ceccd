//! A file system on a loop device that can lose power, which discards all unsynced writes.
//!
//! The disk's own write cache and torn sectors are not modelled.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use rustix::fs::{major, minor};

use crate::program;

/// The image is sparse.
const IMAGE_BYTES: u64 = 32 << 30;
/// Set once the process has its own mount namespace.
const UNSHARED: &str = "QUORATE_TEST_OWN_MOUNTS";

/// The file systems differ in what they leave of an unsynced append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileSystem {
    /// Can pad the file with zeros.
    Ext4,
    /// Keeps the old length.
    Xfs,
    /// Keeps the old length. New files do not inherit the synchronous attribute.
    Btrfs,
}

/// A mounted image, and the directories that live on it.
#[derive(Debug)]
pub struct Disk {
    pub(crate) image: PathBuf,
    pub(crate) mount: PathBuf,
    directories: Vec<PathBuf>,
}

/// Restarts this program in a private mount namespace, so that its mounts end with it. Call it first.
pub fn enter_mount_namespace() -> Result<()> {
    if std::env::var_os(UNSHARED).is_some() {
        return Ok(());
    }
    ensure!(
        rustix::process::geteuid().is_root(),
        "this test needs root, to mount loop devices"
    );
    let mut command = Command::new("unshare");
    command
        .args(["--mount", "--propagation=private"])
        .arg(std::env::current_exe()?);
    Err(command.args(std::env::args_os().skip(1)).env(UNSHARED, "1").exec()).context("cannot run unshare")
}

impl Disk {
    /// Formats `MOUNT.img`, and mounts it at the new directory `mount`.
    pub fn create(mount: &Path, file_system: FileSystem) -> Result<Self> {
        let (mount, image) = format(mount, file_system, IMAGE_BYTES)?;
        Self::attach(image, mount)
    }

    pub(crate) fn attach(image: PathBuf, mount: PathBuf) -> Result<Self> {
        let disk = Self {
            image,
            mount,
            directories: Vec::new(),
        };
        disk.mount()?;
        Ok(disk)
    }

    /// Moves a directory onto the disk, under its present path. No process may be using it.
    pub fn hold(&mut self, directory: &Path) -> Result<()> {
        let place = self.mount.join(self.directories.len().to_string());
        fs::create_dir_all(directory)?;
        run(Command::new("mv").arg(directory).arg(&place))?;
        rustix::fs::syncfs(File::open(&place)?)?;
        fs::create_dir(directory)?;
        self.directories.push(directory.to_owned());
        run(Command::new("mount").arg("--bind").arg(place).arg(directory))
    }

    /// Shuts the file system down without flushing its data or journal. Stop its users first, and kill them afterwards.
    pub fn cut_power(&self) -> Result<()> {
        // The ioctl affects the file system of the descriptor, so pass the same descriptor that was checked.
        let root = open_on_image(&self.mount, &self.image)?;
        run(Command::new("xfs_io")
            .args(["-x", "-r", "-c", "shutdown", "/proc/self/fd/0"])
            .stdin(root))?;
        ensure!(
            File::create(self.mount.join("probe")).is_err(),
            "the file system still accepts writes"
        );
        Ok(())
    }

    /// Mounts it again, which drops the page cache and replays the journal.
    pub fn remount(&self) -> Result<()> {
        run(Command::new("umount").args(&self.directories).arg(&self.mount))?;
        self.mount()
    }

    fn mount(&self) -> Result<()> {
        run(Command::new("mount")
            .args(["-o", "loop"])
            .arg(&self.image)
            .arg(&self.mount))?;
        for (nth, directory) in self.directories.iter().enumerate() {
            run(Command::new("mount")
                .arg("--bind")
                .arg(self.mount.join(nth.to_string()))
                .arg(directory))?;
        }
        Ok(())
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ends_with_the_namespace = run(Command::new("umount")
            .arg("--lazy")
            .args(&self.directories)
            .arg(&self.mount));
    }
}

/// Creates the directory `mount` and the formatted image `MOUNT.img`, and returns their absolute paths.
pub(crate) fn format(mount: &Path, file_system: FileSystem, bytes: u64) -> Result<(PathBuf, PathBuf)> {
    ensure!(std::env::var_os(UNSHARED).is_some(), "call enter_mount_namespace first");
    fs::create_dir(mount)?;
    let mount = fs::canonicalize(mount)?;
    let image = mount.with_extension("img");
    File::create_new(&image)?.set_len(bytes)?;
    let mkfs = match file_system {
        FileSystem::Ext4 => program("mkfs.ext4", "e2fsprogs"),
        FileSystem::Xfs => program("mkfs.xfs", "xfsprogs"),
        FileSystem::Btrfs => program("mkfs.btrfs", "btrfs-progs"),
    };
    run(Command::new(mkfs?).arg("-q").arg(&image))?;
    Ok((mount, image))
}

/// Fails unless `directory` is on a loop device that `image` backs.
pub(crate) fn open_on_image(directory: &Path, image: &Path) -> Result<File> {
    let handle = File::open(directory)?;
    let device = handle.metadata()?.dev();
    let backing = fs::read_to_string(format!(
        "/sys/dev/block/{}:{}/loop/backing_file",
        major(device),
        minor(device)
    ));
    let is_own = backing.is_ok_and(|path| Path::new(path.trim_end()) == image);
    ensure!(
        is_own,
        "{} is not on the test's image {}",
        directory.display(),
        image.display()
    );
    Ok(handle)
}

pub(crate) fn run(command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("cannot run {command:?}"))?;
    ensure!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_on_another_file_system_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let error = open_on_image(dir.path(), &dir.path().join("disk.img")).unwrap_err();
        assert!(error.to_string().contains("is not on the test's image"));
    }
}
