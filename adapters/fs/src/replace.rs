//! Writes a temporary file, syncs it, renames it over the target and syncs the directory.

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, absolute};

/// The suffix of the temporary file.
const SUFFIX: &str = ".new";

/// How a file is replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[must_use]
pub struct Options {
    mode: u32,
    is_synced: bool,
    is_concurrent: bool,
}

impl Options {
    /// The permissions that [`File::create`] gives.
    pub const DEFAULT: Self = Self::mode(0o666);
    /// Only the owner can read the file, at any time.
    pub const PRIVATE: Self = Self::mode(0o600);

    /// These permission bits, less the umask.
    pub const fn mode(mode: u32) -> Self {
        Self {
            mode,
            is_synced: true,
            is_concurrent: false,
        }
    }

    /// Skips both syncs, for a file that may be lost or empty after a power failure.
    pub const fn unsynced(mut self) -> Self {
        self.is_synced = false;
        self
    }

    /// Allows several writers at once, by a random temporary name. A writer that is killed leaves that file behind for good.
    pub const fn concurrent(mut self) -> Self {
        self.is_concurrent = true;
        self
    }
}

/// Creates or replaces `path`. Readers see the old content or the new, also after a crash. The file belongs to the calling user.
///
/// # Errors
/// If the file cannot be written. The old content then remains, unless only the final sync of the directory failed.
pub fn replace(path: &Path, content: &[u8], options: Options) -> io::Result<()> {
    let path = absolute(path)?;
    let (directory, name) = path.parent().zip(path.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
    let mut builder = tempfile::Builder::new();
    builder
        .prefix(name)
        .suffix(SUFFIX)
        .permissions(Permissions::from_mode(options.mode));
    if !options.is_concurrent {
        builder.rand_bytes(0);
        // A leftover is not reused: it may have other permissions, or be a symbolic link.
        let mut leftover = path.clone().into_os_string();
        leftover.push(SUFFIX);
        if let Err(error) = fs::remove_file(leftover)
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(error);
        }
    }
    let mut temporary = builder.tempfile_in(directory)?;
    temporary.as_file_mut().write_all(content)?;
    if options.is_synced {
        temporary.as_file().sync_all()?;
    }
    temporary.persist(&path)?;
    if options.is_synced {
        File::open(directory)?.sync_all()?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leftover_is_removed_and_does_not_receive_the_content() {
        let directory = tempfile::tempdir().unwrap();
        let [key, public, leftover] = ["key", "public", "key.new"].map(|name| directory.path().join(name));
        fs::write(&key, "old").unwrap();
        fs::write(&public, "public").unwrap();
        std::os::unix::fs::symlink(&public, &leftover).unwrap();
        replace(&key, b"secret", Options::PRIVATE).unwrap();
        assert_eq!(
            [&key, &public].map(|path| fs::read_to_string(path).unwrap()),
            ["secret", "public"]
        );
        assert_eq!(fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600);
        assert!(!leftover.exists());
    }

    #[test]
    fn a_failed_replacement_leaves_no_temporary_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("taken");
        fs::create_dir(&path).unwrap();
        replace(&path, b"content", Options::DEFAULT).unwrap_err();
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    #[test]
    fn concurrent_writers_never_expose_a_partial_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = &directory.path().join("shared");
        std::thread::scope(|scope| {
            for byte in 0..4 {
                scope.spawn(move || {
                    for _ in 0..50 {
                        replace(path, &[byte; 8192], Options::DEFAULT.concurrent().unsynced()).unwrap();
                        let read = fs::read(path).unwrap();
                        assert_eq!(read, [read[0]; 8192]);
                    }
                });
            }
        });
    }
}
