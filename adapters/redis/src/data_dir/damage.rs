//! Handles files that a power cut has damaged so that the server cannot start.

use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, io};

use quorate_model::UnixMillis;

use super::DataDir;
use crate::parse::parse_nodes_conf;

impl DataDir {
    /// Backs up `nodes.conf` if it is complete and has changed. Redis 7.0 rewrites it in place.
    ///
    /// # Errors
    /// The copy cannot be written.
    pub fn back_up_nodes_conf(&self) -> io::Result<()> {
        let read = |name: &str| fs::read(self.dir.join(name)).ok();
        if read(&self.nodes_conf) == read(&self.backup()) {
            return Ok(());
        }
        self.read_if_complete(&self.nodes_conf)
            .map_or(Ok(()), |text| self.replace(&self.backup(), &text))
    }

    /// Restores a damaged or missing `nodes.conf` from its backup, and returns whether it did. If both the file and the
    /// data are missing, the operator wants a new node and nothing is restored.
    ///
    /// # Errors
    /// The file cannot be replaced.
    pub fn restore_nodes_conf(&self) -> io::Result<bool> {
        let is_reset = !self.dir.join(&self.nodes_conf).exists() && !self.has_data();
        match self.read_if_complete(&self.backup()) {
            Some(text) if !is_reset && self.read_if_complete(&self.nodes_conf).is_none() => {
                self.replace(&self.nodes_conf, &text).map(|()| true)
            }
            _ => Ok(false),
        }
    }

    /// The path of the AOF manifest, which `redis-check-aof` takes; `None` without an AOF.
    #[must_use]
    pub fn aof_manifest(&self) -> Option<PathBuf> {
        let mut files = fs::read_dir(self.dir.join(&self.aof_dirname))
            .ok()?
            .flatten()
            .map(|file| file.path());
        files.find(|path| path.extension().is_some_and(|it| it == "manifest"))
    }

    /// The files that the manifest lists.
    #[must_use]
    pub fn aof_paths(&self) -> Vec<PathBuf> {
        self.aof_files().into_iter().map(|file| file.path).collect()
    }

    /// Renames the AOF directory and returns its new path.
    ///
    /// # Errors
    /// It cannot be renamed.
    pub fn quarantine_aof(&self, now: UnixMillis) -> io::Result<PathBuf> {
        let quarantine_path = self.dir.join(format!("{}.damaged-{}", self.aof_dirname, now.0 / 1000));
        fs::rename(self.dir.join(&self.aof_dirname), &quarantine_path)?;
        Ok(quarantine_path)
    }

    /// Moves the AOF and the snapshot into a quarantine directory and returns its path.
    ///
    /// # Errors
    /// They cannot be moved.
    pub fn quarantine_data(&self, now: UnixMillis) -> io::Result<PathBuf> {
        let quarantine_path = self.dir.join(format!("quarantine-{}", now.0 / 1000));
        fs::create_dir_all(&quarantine_path)?;
        for name in [&self.aof_dirname, &self.snapshot]
            .into_iter()
            .filter(|name| self.dir.join(name).exists())
        {
            fs::rename(self.dir.join(name), quarantine_path.join(name))?;
        }
        Ok(quarantine_path)
    }

    /// Deletes the unfinished snapshots and AOF rewrites that were last written `before` a time. Redis leaves one behind when it is killed.
    pub fn remove_temporary_files(&self, before: UnixMillis) {
        let before = UNIX_EPOCH + Duration::from_millis(before.0);
        for entry in fs::read_dir(&self.dir).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_temporary = [("temp-", ".rdb"), ("temp-rewriteaof-", ".aof")]
                .iter()
                .any(|(prefix, suffix)| {
                    let process = name.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix));
                    process.is_some_and(|it| it.chars().all(|it| it.is_ascii_digit() || it == '.'))
                });
            if is_temporary
                && name != self.snapshot
                && entry
                    .metadata()
                    .and_then(|it| it.modified())
                    .is_ok_and(|at| at < before)
            {
                let _tried_again_later = fs::remove_file(entry.path());
            }
        }
    }

    fn backup(&self) -> String {
        format!("{}.backup", self.nodes_conf)
    }

    /// The text of a `nodes.conf`, if it is complete: it lists the server itself and ends with the `vars` line.
    fn read_if_complete(&self, name: &str) -> Option<String> {
        let text = fs::read_to_string(self.dir.join(name)).ok()?;
        let nodes = parse_nodes_conf(&text, &self.address, self.encrypted).ok()?;
        let ends = text.ends_with('\n') && text.trim_end().lines().last()?.starts_with("vars ");
        (ends && nodes.values().any(|line| line.myself)).then_some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_abandoned_temporary_files_are_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let home = DataDir::of(&["redis-server", "--dir", dir.path().to_str().unwrap()].map(str::to_owned));
        let files = [
            ("temp-17.4.rdb", 1),
            ("temp-rewriteaof-4.aof", 1),
            ("temp-5.rdb", 9),
            ("temp-copy.rdb", 1),
        ];
        for (name, second) in files {
            let file = fs::File::create(dir.path().join(name)).unwrap();
            file.set_modified(UNIX_EPOCH + Duration::from_secs(second)).unwrap();
        }
        home.remove_temporary_files(UnixMillis(5000));
        assert_eq!(
            files.map(|(name, _)| dir.path().join(name).exists()),
            [false, false, true, true]
        );
    }

    #[test]
    fn a_file_that_is_cut_anywhere_is_restored_and_a_reset_is_not_undone() {
        let text = "aa 10.0.0.1:7000@17000 myself,master - 0 1 3 connected 0-99\n\
                    bb 10.0.0.2:7000@17000 slave aa 0 1 3 connected\nvars currentEpoch 13 lastVoteEpoch 12\n";
        let dir = tempfile::tempdir().unwrap();
        let home = DataDir::of(&["redis-server", "--dir", dir.path().to_str().unwrap()].map(str::to_owned));
        let file = dir.path().join("nodes.conf");
        for length in (0..=text.len()).rev() {
            fs::write(&file, &text[..length]).unwrap();
            home.back_up_nodes_conf().unwrap();
            assert_eq!(home.restore_nodes_conf().unwrap(), length < text.len());
            assert_eq!(fs::read_to_string(&file).unwrap(), text);
        }
        fs::remove_file(&file).unwrap();
        assert!(!home.restore_nodes_conf().unwrap());
    }
}
