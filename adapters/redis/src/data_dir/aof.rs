//! Detects a truncated AOF. A server loads one without an error, and its replicas then copy the incomplete data.

use std::path::PathBuf;
use std::{fs, io};

use super::DataDir;

/// The file in the data directory that records the AOF's end as `sequence bytes`.
const AOF_END_FILE: &str = "quorate-log-end";

/// The end position of an AOF. It only grows, because a rewrite starts a file with a higher sequence number.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AofEnd {
    pub(super) sequence: u64,
    pub(super) bytes: u64,
}

impl AofEnd {
    /// The lowest end that the next rewrite can leave. Recording it while writes are not logged makes the current AOF
    /// count as truncated.
    #[must_use]
    pub const fn rewritten(self) -> Self {
        Self {
            sequence: self.sequence + 1,
            bytes: 0,
        }
    }
}

/// A line of the manifest: `file appendonly.aof.2.incr.aof seq 2 type i`.
pub(super) struct AofFile {
    pub(super) path: PathBuf,
    /// Its sequence number, if it is an incremental file.
    increment: Option<u64>,
}

impl DataDir {
    /// The files that the server would load. Those that the manifest does not list are ignored.
    pub(super) fn aof_files(&self) -> Vec<AofFile> {
        let aof_dir = self.dir.join(&self.aof_dirname);
        let manifest = self
            .aof_name
            .as_ref()
            .map(|name| aof_dir.join(format!("{name}.manifest")));
        let text = manifest.and_then(|it| fs::read_to_string(it).ok()).unwrap_or_default();
        let file = |line: &str| {
            let words: Vec<&str> = line.split_ascii_whitespace().collect();
            let value = |key: &str| Some(words.as_chunks::<2>().0.iter().find(|pair| pair[0] == key)?[1]);
            let is_increment = value("type")? == "i";
            Some(AofFile {
                path: aof_dir.join(value("file")?),
                increment: value("seq")?.parse().ok().filter(|_| is_increment),
            })
        };
        text.lines().filter_map(file).collect()
    }

    /// The incremental files, oldest first.
    pub(super) fn incremental_files(&self) -> impl DoubleEndedIterator<Item = PathBuf> {
        self.aof_files()
            .into_iter()
            .filter_map(|file| file.increment.map(|_| file.path))
    }

    /// The current end of the AOF; `None` without one.
    #[must_use]
    pub fn aof_end(&self) -> Option<AofEnd> {
        self.increment_ends().max()
    }

    /// The end of each incremental file.
    pub(super) fn increment_ends(&self) -> impl Iterator<Item = AofEnd> {
        let end = |file: AofFile| {
            Some(AofEnd {
                sequence: file.increment?,
                bytes: fs::metadata(file.path).ok()?.len(),
            })
        };
        self.aof_files().into_iter().filter_map(end)
    }

    /// Records an AOF end for the next start. The AOF is synced first, so that a power cut cannot leave it shorter than
    /// the record.
    ///
    /// # Errors
    /// The record cannot be written.
    pub fn record_aof_end(&self, end: AofEnd) -> io::Result<()> {
        self.incremental_files()
            .try_for_each(|path| fs::File::open(path)?.sync_data())?;
        self.replace(AOF_END_FILE, &format!("{} {}\n", end.sequence, end.bytes))
    }

    /// Removes the recorded end, for a server that starts with its AOF as it is.
    pub fn clear_aof_end(&self) {
        // The file is usually absent. If it cannot be removed, a later start is only more cautious.
        let _ = fs::remove_file(self.dir.join(AOF_END_FILE));
        let _ = self.temp_incremental_file().map(fs::remove_file);
    }

    /// The temporary file that receives writes during the first rewrite after a full synchronization or after
    /// `appendonly` was enabled. Redis never loads it at a start.
    fn temp_incremental_file(&self) -> Option<PathBuf> {
        let name = self.aof_name.as_ref()?;
        Some(self.dir.join(&self.aof_dirname).join(format!("temp-{name}.incr")))
    }

    /// Whether the AOF that a start would load predates the last full synchronization. This lasts until the rewrite
    /// finishes.
    #[must_use]
    pub fn is_aof_superseded(&self) -> bool {
        self.temp_incremental_file().is_some_and(|file| file.exists())
    }

    /// Whether the AOF ends before the recorded position, or is superseded.
    #[must_use]
    pub fn is_aof_truncated(&self) -> bool {
        let recorded = fs::read_to_string(self.dir.join(AOF_END_FILE)).ok().and_then(|text| {
            let (sequence, bytes) = text.trim().split_once(' ')?;
            Some(AofEnd {
                sequence: sequence.parse().ok()?,
                bytes: bytes.parse().ok()?,
            })
        });
        self.aof_name.is_some() && (self.aof_end() < recorded || self.is_aof_superseded())
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::data_dir) fn data_dir(dir: &tempfile::TempDir, log: &str) -> DataDir {
        let words = [
            "redis-server",
            "--dir",
            dir.path().to_str().unwrap(),
            "--appendonly",
            log,
        ];
        DataDir::of(&words.map(str::to_owned))
    }

    pub(in crate::data_dir) fn write_aof(dir: &tempfile::TempDir, sequence: u64, bytes: usize) {
        let (aof_dir, name) = (dir.path().join("appendonlydir"), format!("a.{sequence}.incr.aof"));
        fs::create_dir_all(&aof_dir).unwrap();
        let manifest = format!("file a.9.base.rdb seq 9 type b\nfile {name} seq {sequence} type i\n");
        fs::write(aof_dir.join("appendonly.aof.manifest"), manifest).unwrap();
        fs::write(aof_dir.join(name), vec![0; bytes]).unwrap();
    }

    #[test]
    fn only_files_that_the_server_would_load_count_as_data() {
        let dir = tempfile::tempdir().unwrap();
        let has_data = || ["yes", "no"].map(|log| data_dir(&dir, log).has_data());
        write_aof(&dir, 1, 500);
        assert_eq!(has_data(), [true, false]);
        fs::write(dir.path().join("dump.rdb"), [0; 500]).unwrap();
        fs::remove_file(dir.path().join("appendonlydir/appendonly.aof.manifest")).unwrap();
        assert_eq!(has_data(), [false, true]);
        fs::write(dir.path().join("appendonly.aof"), [0; 500]).unwrap();
        assert_eq!(has_data(), [true, true]);
    }

    #[test]
    fn an_aof_is_short_if_truncated_or_older_but_not_after_a_rewrite() {
        let dir = tempfile::tempdir().unwrap();
        let home = data_dir(&dir, "yes");
        write_aof(&dir, 2, 500);
        assert!(!home.is_aof_truncated());
        home.record_aof_end(home.aof_end().unwrap()).unwrap();
        for (sequence, bytes, is_short) in [(2, 500, false), (3, 0, false), (2, 499, true), (1, 900, true)] {
            write_aof(&dir, sequence, bytes);
            assert_eq!(home.is_aof_truncated(), is_short, "{sequence} {bytes}");
        }
        home.clear_aof_end();
        assert!(!home.is_aof_truncated());
    }

    #[test]
    fn an_aof_that_took_no_writes_is_short_until_it_is_rewritten() {
        let dir = tempfile::tempdir().unwrap();
        let home = data_dir(&dir, "yes");
        write_aof(&dir, 2, 500);
        fs::write(dir.path().join("appendonlydir/temp-appendonly.aof.incr"), []).unwrap();
        assert!(home.is_aof_truncated());
        home.clear_aof_end();
        assert!(!home.is_aof_truncated());
        home.record_aof_end(home.aof_end().unwrap().rewritten()).unwrap();
        assert!(home.is_aof_truncated());
        write_aof(&dir, 3, 0);
        assert!(!home.is_aof_truncated());
    }
}
