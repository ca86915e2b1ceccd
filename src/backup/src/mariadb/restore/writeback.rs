//! Flushes files while `mbstream` writes them. Otherwise the disk idles during decompression, and `--prepare` then waits for it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// Less is not worth a journal commit.
const GROWTH_BYTES_MIN: u64 = 8 << 20;
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// Limits the CPU time spent on scanning a directory with many tables.
const PAUSE_PER_FILE: Duration = Duration::from_micros(100);

/// The size of each large file at its last flush.
type Flushed = BTreeMap<PathBuf, u64>;

/// Flushes growing files until `stop`. It does not replace the final sync.
///
/// An error must fail the restore: the kernel does not report a failed write again to a later sync.
pub(super) async fn run(directory: &Path, stop: &CancellationToken) -> io::Result<()> {
    let (mut flushed, mut pause) = (Flushed::new(), PAUSE_MIN);
    while timeout(pause, stop.cancelled()).await.is_err() {
        let directory = directory.to_owned();
        let pass = tokio::task::spawn_blocking(move || (flush(&directory, &mut flushed), flushed));
        let (files, sizes) = pass.await.map_err(io::Error::other)?;
        flushed = sizes;
        pause = PAUSE_MIN.max(PAUSE_PER_FILE * files?);
    }
    Ok(())
}

/// Returns the number of files scanned.
fn flush(directory: &Path, flushed: &mut Flushed) -> io::Result<u32> {
    let mut files = 0;
    for entry in fs::read_dir(directory)? {
        match flush_entry(entry?.path(), flushed) {
            // A stream can rename and remove files.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            scanned => files += scanned?,
        }
    }
    Ok(files)
}

fn flush_entry(path: PathBuf, flushed: &mut Flushed) -> io::Result<u32> {
    let metadata = fs::symlink_metadata(&path)?;
    if metadata.is_dir() {
        return flush(&path, flushed);
    }
    if metadata.len() >= flushed.get(&path).copied().unwrap_or(0) + GROWTH_BYTES_MIN {
        File::open(&path)?.sync_data()?;
        flushed.insert(path, metadata.len());
    }
    Ok(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_flushed_each_time_it_has_grown_enough() {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir(directory.path().join("app")).unwrap();
        let path = directory.path().join("app/t.ibd");
        let (file, mut flushed) = (File::create(&path).unwrap(), Flushed::new());
        let step = GROWTH_BYTES_MIN;
        for (size, expected) in [
            (1, None),
            (step, Some(step)),
            (step + 1, Some(step)),
            (2 * step, Some(2 * step)),
        ] {
            file.set_len(size).unwrap();
            assert_eq!(flush(directory.path(), &mut flushed).unwrap(), 1);
            assert_eq!(flushed.get(&path).copied(), expected);
        }
    }
}
