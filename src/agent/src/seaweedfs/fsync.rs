//! Syncs a volume server's files periodically, where they are not [synchronous](super::synchronous).

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tokio::task::spawn_blocking;
use tokio::time::sleep;

/// A volume's data, index and settings files. In name order, the data is synced before the index that points into it.
const EXTENSIONS: [&str; 3] = ["dat", "idx", "vif"];

/// The version of each file just before its last sync.
type Synced = BTreeMap<PathBuf, Version>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Version {
    inode: u64,
    bytes: u64,
    modified: SystemTime,
}

/// Syncs the changed files in a loop, pausing for `interval` between rounds.
pub(super) async fn keep_synced(folder: &Path, interval: Duration) {
    let (mut synced, mut has_failed) = (Synced::new(), false);
    loop {
        sleep(interval).await;
        let path = PathBuf::from(folder);
        let round = spawn_blocking(move || (sync_changed(&path, &mut synced, sync_directory), synced));
        let result;
        (result, synced) = round.await.unwrap_or_else(|error| (Err(error.into()), Synced::new()));
        if let (Err(error), false) = (&result, has_failed) {
            tracing::warn!(
                "cannot sync `{}`, so a power failure may lose more objects: {error}. Check that disk",
                folder.display()
            );
        }
        has_failed = result.is_err();
    }
}

fn sync_directory(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Syncs the changed files once, and the directory if any is new. A failure does not stop the other syncs, and is
/// retried in the next round.
fn sync_changed(
    folder: &Path,
    synced: &mut Synced,
    sync_directory: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<()> {
    let (present, mut result) = (list(folder)?, Ok(()));
    synced.retain(|file, old| present.get(file).is_some_and(|new| new.inode == old.inode));
    if synced.len() < present.len() {
        result = sync_directory(folder);
    }
    let are_names_synced = result.is_ok();
    for (file, version) in present {
        if synced.get(&file) == Some(&version) {
            continue;
        }
        match File::open(&file).and_then(|file| file.sync_data()) {
            // The file stays new until its name is on disk too.
            Ok(()) if !are_names_synced && !synced.contains_key(&file) => {}
            Ok(()) => drop(synced.insert(file, version)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => result = Err(error),
        }
    }
    result
}

fn list(folder: &Path) -> io::Result<Synced> {
    let mut found = Synced::new();
    for entry in fs::read_dir(folder)? {
        let file = entry?.path();
        let is_volume = file
            .extension()
            .is_some_and(|it| EXTENSIONS.iter().any(|known| it == *known));
        // The file may have just been deleted.
        if is_volume && let Ok(metadata) = fs::metadata(&file) {
            let version = Version {
                inode: metadata.ino(),
                bytes: metadata.len(),
                modified: metadata.modified()?,
            };
            found.insert(file, version);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_directory_sync_is_retried_until_it_succeeds() {
        let (folder, mut synced) = (tempfile::tempdir().unwrap(), Synced::new());
        let mut round = |result: io::Result<()>| {
            let mut is_attempted = false;
            let outcome = sync_changed(folder.path(), &mut synced, |_| {
                is_attempted = true;
                result
            });
            (is_attempted, outcome.is_ok())
        };
        fs::write(folder.path().join("1.dat"), "an upload").unwrap();
        assert_eq!(round(Err(io::Error::other("the disk failed"))), (true, false));
        assert_eq!(round(Ok(())), (true, true), "the new file's name was never synced");
        assert_eq!(round(Ok(())), (false, true));
    }
}
