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
        let round = spawn_blocking(move || (sync_changed(&path, &mut synced), synced));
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

/// Syncs the changed files once. A file that fails does not stop the others, and is retried in the next round.
fn sync_changed(folder: &Path, synced: &mut Synced) -> io::Result<()> {
    let (present, mut result) = (list(folder)?, Ok(()));
    synced.retain(|file, old| present.get(file).is_some_and(|new| new.inode == old.inode));
    if synced.len() < present.len() {
        result = File::open(folder).and_then(|folder| folder.sync_all());
    }
    for (file, version) in present {
        if synced.get(&file) == Some(&version) {
            continue;
        }
        match File::open(&file).and_then(|file| file.sync_data()) {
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
