//! Repairs the end of a file after a power failure, which leaves an unsynced append truncated or, on ext4, padded with
//! zeros.

use std::fs::{self, File};
use std::io::{self, Seek as _, SeekFrom};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

/// The subdirectory that keeps removed tails.
const SAVED_TAILS_DIR: &str = "torn";
/// The number of saved tails. Older ones are deleted.
const SAVED_TAILS_MAX: usize = 256;
const BLOCK_BYTES: u64 = 64 << 10;

/// The length of a file without its trailing zeros.
///
/// # Errors
/// The file cannot be read.
pub fn length_without_zeros(file: &File) -> io::Result<u64> {
    let mut end = file.metadata()?.len();
    while end > 0 {
        let start = end.saturating_sub(BLOCK_BYTES);
        let mut block = vec![0; (end - start) as usize];
        file.read_exact_at(&mut block, start)?;
        if let Some(last) = block.iter().rposition(|byte| *byte != 0) {
            return Ok(start + last as u64 + 1);
        }
        end = start;
    }
    Ok(0)
}

/// Truncates a file to `length`, after saving the rest as `torn/NAME.LENGTH.RANDOM` in the directory `home`. Returns
/// that copy.
///
/// # Errors
/// The copy or the truncation fails. The file is not truncated without a copy.
pub fn truncate_saving_tail(path: &Path, length: u64, home: &Path) -> io::Result<PathBuf> {
    let directory = home.join(SAVED_TAILS_DIR);
    fs::create_dir_all(&directory)?;
    remove_oldest(&directory)?;
    let mut file = File::options().read(true).write(true).open(path)?;
    let prefix = format!("{}.{length}.", path.file_name().unwrap_or_default().display());
    let mut copy = tempfile::Builder::new().prefix(&prefix).tempfile_in(&directory)?;
    file.seek(SeekFrom::Start(length))?;
    io::copy(&mut file, &mut copy)?;
    copy.as_file().sync_all()?;
    let (_, kept) = copy.keep()?;
    File::open(&directory)?.sync_all()?;
    file.set_len(length)?;
    file.sync_all()?;
    Ok(kept)
}

fn remove_oldest(directory: &Path) -> io::Result<()> {
    let mut kept = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        kept.push((entry.metadata()?.modified()?, entry.path()));
    }
    kept.sort();
    kept.iter()
        .rev()
        .skip(SAVED_TAILS_MAX - 1)
        .try_for_each(|(_, path)| fs::remove_file(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tail_of_several_blocks_is_found_and_kept() {
        let dir = tempfile::tempdir().unwrap();
        let (path, content) = (dir.path().join("log"), [&b"a\0bc"[..], &vec![0; 200_000]].concat());
        fs::write(&path, &content).unwrap();
        assert_eq!(length_without_zeros(&File::open(&path).unwrap()).unwrap(), 4);
        let kept = truncate_saving_tail(&path, 3, dir.path()).unwrap();
        assert_eq!(fs::read(path).unwrap(), content[..3]);
        assert_eq!(fs::read(kept).unwrap(), content[3..]);
    }
}
