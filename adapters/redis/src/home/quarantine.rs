//! Preserves the AOF of a replaced master, which a full resynchronization would delete.
//!
//! The files are hard-linked, so this takes no time and the server still starts with its data.

use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_model::UnixMillis;

use super::Home;

/// Most directories that are kept, however small.
const DIRECTORIES_MAX: usize = 8;

/// Why an AOF is preserved, in rising order of importance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Divergence {
    /// It may have writes that no other node has.
    Possible,
    /// It is known to have such writes.
    Known,
}

impl Divergence {
    const fn suffix(self) -> &'static str {
        match self {
            Self::Possible => "-unverified",
            Self::Known => "-ahead",
        }
    }
}

impl Home {
    /// Preserves the AOF in a new directory, and returns that. To stay within `max_bytes` it deletes earlier ones of the same or lower
    /// importance. Directories of [`Home::quarantine_data`] are neither counted nor deleted.
    ///
    /// # Errors
    /// The AOF does not fit, or a file operation fails.
    pub fn preserve_log(&self, divergence: Divergence, max_bytes: u64, now: UnixMillis) -> io::Result<PathBuf> {
        let mut files = self.log_paths();
        files.extend(self.log_manifest());
        files.retain(|file| file.exists());
        self.make_room(divergence, size(files.iter()), max_bytes)?;
        let mut second = now.0 / 1000;
        let path = |second| self.dir.join(format!("quarantine-{second}{}", divergence.suffix()));
        while path(second).exists() {
            second += 1;
        }
        let target = path(second).join(&self.log);
        fs::create_dir_all(&target)?;
        for file in &files {
            let link = target.join(file.file_name().unwrap_or_default());
            fs::hard_link(file, &link).or_else(|_| fs::copy(file, &link).map(drop))?;
        }
        Ok(path(second))
    }

    fn make_room(&self, divergence: Divergence, bytes: u64, max_bytes: u64) -> io::Result<()> {
        let describe = |path: PathBuf| {
            let name = path.file_name()?.to_str()?.strip_prefix("quarantine-")?;
            let kind = [Divergence::Possible, Divergence::Known]
                .into_iter()
                .find(|it| name.ends_with(it.suffix()))?;
            let bytes = size(entries(&path.join(&self.log)));
            Some((kind, path, bytes))
        };
        let mut earlier: Vec<_> = entries(&self.dir).filter_map(describe).collect();
        earlier.sort();
        let fits = |deleted: &usize| {
            let rest = earlier.iter().skip(*deleted);
            rest.len() < DIRECTORIES_MAX && rest.map(|(.., bytes)| bytes).sum::<u64>() + bytes <= max_bytes
        };
        let deletable = earlier.partition_point(|(kind, ..)| *kind <= divergence);
        let deleted = (0..=deletable).find(fits).ok_or_else(|| {
            io::Error::other(format!(
                "{bytes} more bytes exceed the limit of {max_bytes} bytes in {DIRECTORIES_MAX} directories"
            ))
        })?;
        earlier
            .iter()
            .take(deleted)
            .try_for_each(|(_, path, _)| fs::remove_dir_all(path))
    }
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
}

fn size(files: impl Iterator<Item = impl AsRef<Path>>) -> u64 {
    files.flat_map(fs::metadata).map(|it| it.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::super::log::tests::{home, write_log};
    use super::Divergence::{Known, Possible};
    use super::*;

    #[test]
    fn the_limit_evicts_the_least_important_aof_and_only_if_that_helps() {
        let dir = tempfile::tempdir().unwrap();
        let home = home(&dir, "yes");
        write_log(&dir, 1, 1000);
        let unlimited = home.quarantine_data(UnixMillis(0)).unwrap();
        write_log(&dir, 1, 1000);
        let preserve = |kind, second: u64, limit| home.preserve_log(kind, limit, UnixMillis(second * 1000));
        let kept = [(Known, 1), (Possible, 2), (Possible, 3)].map(|(kind, at)| preserve(kind, at, 2500).unwrap());
        assert!(preserve(Possible, 4, 1500).is_err() && preserve(Known, 4, 500).is_err());
        assert_eq!(kept.map(|it| it.exists()), [true, false, true]);
        assert!(unlimited.exists() && home.has_data());
    }
}
