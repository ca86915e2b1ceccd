//! Small file systems, one for each node, so that one disk can be full while the others are not.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use rustix::fs::{FallocateFlags, fallocate, statvfs};
use rustix::io::Errno;

/// Size of each: a data directory, its logs, and a while of writes.
const SIZE_BYTES: u64 = 2 << 30;
/// The file that takes the room away.
const BALLAST: &str = "ballast";

/// A mounted image; unmounted when dropped.
#[derive(Debug)]
pub(super) struct Disk(PathBuf);

impl Disk {
    /// Creates a file system in `image` and mounts it at `at`, preserving that directory's contents. Needs root.
    pub(super) fn under(at: &Path, image: &Path) -> Result<Self> {
        File::create(image)?.set_len(SIZE_BYTES)?;
        tool(Command::new("mkfs.ext4").args(["-q", "-m", "0"]).arg(image))?;
        let before = at.with_extension("before");
        fs::rename(at, &before).with_context(|| format!("moving {}", at.display()))?;
        fs::create_dir(at)?;
        tool(Command::new("mount").args(["-o", "loop"]).arg(image).arg(at))?;
        let disk = Self(at.to_owned());
        tool(Command::new("cp").arg("--archive").arg(before.join(".")).arg(at))?;
        fs::remove_dir_all(&before)?;
        Ok(disk)
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // A lazy unmount completes when the last file is closed. `drop` cannot report a failure.
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

/// Takes all room on the file system of `folder`.
///
/// # Errors
/// If it cannot be written to for another reason than that it is full.
pub fn fill(folder: &Path) -> Result<()> {
    let file = File::create(folder.join(BALLAST))?;
    let mut taken = 0;
    let mut piece = statvfs(folder)?.f_bavail.saturating_mul(4096).max(1 << 20);
    while piece >= 4096 {
        match fallocate(&file, FallocateFlags::empty(), taken, piece) {
            Ok(()) => taken = taken.saturating_add(piece),
            Err(Errno::NOSPC) => piece /= 2,
            Err(error) => return Err(error).with_context(|| format!("filling {}", folder.display())),
        }
    }
    Ok(())
}

/// Gives back what [`fill`] took.
///
/// # Errors
/// If nothing was taken.
pub fn free(folder: &Path) -> Result<()> {
    fs::remove_file(folder.join(BALLAST)).with_context(|| format!("emptying {}", folder.display()))
}

fn tool(command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("running {command:?}"))?;
    ensure!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    Ok(())
}
