//! Preserves the AOF of a replaced master, which a full resynchronization would delete.
//!
//! The files are hard-linked, so this takes no time and the server still starts with its data.

use std::fs::File;
use std::io::{Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::{fs, io};

use quorate_model::UnixMillis;

use super::DataDir;

const PREFIX: &str = "quarantine-";
/// A file with `POSITION FILE`: the new master had every write before this position in the AOF.
const REPLICATED: &str = "replicated";
/// The part of the AOF from that position on.
const TAIL: &str = "tail.aof";
/// The most AOFs that are kept in full, however small they are.
const DIRECTORIES_MAX: usize = 8;

/// Why an AOF is preserved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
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

impl DataDir {
    /// Preserves the whole AOF in a new directory, and returns that. `replicated`: see [`DataDir::replicated_bytes`].
    ///
    /// # Errors
    /// A file operation fails.
    pub fn preserve_aof(
        &self,
        divergence: Divergence,
        replicated: Option<u64>,
        now: UnixMillis,
    ) -> io::Result<PathBuf> {
        let mut second = now.0 / 1000;
        let path = |second| self.dir.join(format!("{PREFIX}{second}{}", divergence.suffix()));
        while path(second).exists() {
            second += 1;
        }
        let directory = path(second);
        if let Err(error) = self.link_aof(&directory, replicated) {
            let _ = fs::remove_dir_all(&directory);
            return Err(error);
        }
        Ok(directory)
    }

    fn link_aof(&self, directory: &Path, replicated: Option<u64>) -> io::Result<()> {
        let target = directory.join(&self.aof_dirname);
        fs::create_dir_all(&target)?;
        for file in self
            .aof_paths()
            .into_iter()
            .chain(self.aof_manifest())
            .filter(|file| file.exists())
        {
            let link = target.join(file.file_name().unwrap_or_default());
            fs::hard_link(&file, &link).or_else(|_| fs::copy(&file, &link).map(drop))?;
            File::open(link)?.sync_all()?;
        }
        if let Some((position, last)) = replicated.zip(self.incremental_files().next_back()) {
            let note = format!("{position} {}", last.file_name().unwrap_or_default().display());
            quorate_fs::replace(
                &directory.join(REPLICATED),
                note.as_bytes(),
                quorate_fs::Options::DEFAULT,
            )?;
        }
        [&target, directory, &self.dir]
            .into_iter()
            .try_for_each(|it| File::open(it)?.sync_all())
    }

    /// Cuts preserved AOFs down to their unreplicated ends, oldest first, until the whole ones fit into `max_bytes`.
    /// The newest may take `newest_bytes` in any case.
    ///
    /// # Errors
    /// A file operation fails. No unreplicated write is lost then.
    pub fn trim_quarantine(&self, max_bytes: u64, newest_bytes: u64) -> io::Result<()> {
        let mut whole = Vec::from_iter(self.quarantines().filter(|it| it.join(&self.aof_dirname).exists()));
        whole.sort();
        let mut total = 0;
        for (age, directory) in whole.iter().rev().enumerate() {
            total += size(entries(&directory.join(&self.aof_dirname)));
            if age >= DIRECTORIES_MAX || total > if age == 0 { newest_bytes } else { max_bytes } {
                self.keep_tail(directory)?;
            }
        }
        Ok(())
    }

    fn keep_tail(&self, directory: &Path) -> io::Result<()> {
        let note = fs::read_to_string(directory.join(REPLICATED)).unwrap_or_default();
        let Some((Ok(position), name)) = note.split_once(' ').map(|(position, name)| (position.parse(), name)) else {
            return Ok(());
        };
        // The file is missing only after an interrupted run that had saved the tail.
        let last = directory.join(&self.aof_dirname).join(name);
        if last.exists() || !directory.join(TAIL).exists() {
            let mut last = File::open(last)?;
            last.seek(SeekFrom::Start(position))?;
            let mut tail = File::create(directory.join(TAIL))?;
            io::copy(&mut last, &mut tail).inspect_err(|_| drop(fs::remove_file(directory.join(TAIL))))?;
            tail.sync_all()?;
            File::open(directory)?.sync_all()?;
        }
        fs::remove_dir_all(directory.join(&self.aof_dirname))
    }

    fn quarantines(&self) -> impl Iterator<Item = PathBuf> {
        entries(&self.dir).filter(|it| {
            it.file_name()
                .is_some_and(|name| name.to_string_lossy().starts_with(PREFIX))
        })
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
    use super::super::aof::tests::{data_dir, write_aof};
    use super::Divergence::{Known, Possible};
    use super::*;

    #[test]
    fn the_limit_removes_only_writes_that_the_new_master_has() {
        let dir = tempfile::tempdir().unwrap();
        let home = data_dir(&dir, "yes");
        write_aof(&dir, 1, 1000);
        let preserve =
            |(kind, replicated, second): (_, _, u64)| home.preserve_aof(kind, replicated, UnixMillis(second * 1000));
        let kept =
            [(Possible, None, 1), (Known, Some(900), 2), (Possible, Some(990), 3)].map(|it| preserve(it).unwrap());
        let left = |max_bytes, newest_bytes| {
            home.trim_quarantine(max_bytes, newest_bytes).unwrap();
            kept.each_ref()
                .map(|it| size([it.join("appendonlydir/a.1.incr.aof"), it.join(TAIL)].iter()))
        };
        assert_eq!(left(5000, 5000), [1000, 1000, 1000]);
        assert_eq!(left(1, 5000), [1000, 100, 1000]);
        assert_eq!(left(1, 1), [1000, 100, 10]);
        assert!(home.has_data());
    }
}
