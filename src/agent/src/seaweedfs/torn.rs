//! Repairs what a crash leaves of an interrupted write or vacuum, before the volume server starts.
//!
//! A server appends a needle to `.dat`, and then its entry to `.idx`. It loads a volume read-only unless both end with the same
//! needle, and a power cut can do that to all copies. If the files are synchronous, only the last needle can lack its entry, and it was
//! never acknowledged. Any other damage is left to the supervisors, which have the other copies.

use std::fs::{self, File};
use std::io::{self, BufReader, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use quorate_fs::{length_without_zeros, truncate_saving_tail};

// A file is synchronous if it has the attribute of `chattr +S`: each write returns only once it is on disk.
use super::synchronous;

/// Key, offset and size. Builds for large disks have longer entries, which match no needle here.
const ENTRY_BYTES: u64 = 16;
/// Cookie, key and size.
const HEADER_BYTES: u64 = 16;
/// Checksum and timestamp, in needle version 3.
const TRAILER_BYTES: u64 = 12;
const VERSION: u8 = 3;
/// The unit of offsets and of padding.
const ALIGNMENT: u64 = 8;

/// Repairs every volume. Indexes may be in any of the directories.
pub(super) fn repair(directories: &[PathBuf]) {
    for data_dir in directories {
        let files = fs::read_dir(data_dir)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path());
        for data in files.filter(|path| path.extension().is_some_and(|it| it == "dat")) {
            let name = Path::new(data.file_name().unwrap_or_default()).with_extension("idx");
            let index = std::iter::once(data_dir)
                .chain(directories)
                .map(|it| it.join(&name))
                .find(|it| it.exists());
            if let Some(Err(error)) = index.map(|index| repair_volume(data_dir, &data, &index)) {
                tracing::warn!("cannot check the end of `{}`: {error}", data.display());
            }
        }
    }
}

fn repair_volume(data_dir: &Path, data: &Path, index: &Path) -> io::Result<()> {
    finish_vacuum(data, index)?;
    let (data_file, index_file) = (File::open(data)?, File::open(index)?);
    if !synchronous::is_set(&data_file) || !synchronous::is_set(&index_file) {
        return Ok(());
    }
    let Some((data_bytes, index_bytes)) = intact_lengths(&data_file, &index_file)? else {
        return Ok(());
    };
    for (path, length) in [(index, index_bytes), (data, data_bytes)] {
        if length < fs::metadata(path)?.len() {
            let kept = truncate_saving_tail(path, length, data_dir)?;
            tracing::warn!(
                "`{}` ended in an interrupted write, which was moved to `{}`",
                path.display(),
                kept.display()
            );
        }
    }
    Ok(())
}

/// A vacuum renames the new data, and then the new index. An abandoned one deletes them in that order, so the contents decide.
fn finish_vacuum(data: &Path, index: &Path) -> io::Result<()> {
    let new_index = index.with_extension("cpx");
    if !new_index.exists() || data.with_extension("cpd").exists() {
        return Ok(());
    }
    let data = File::open(data)?;
    if !index_matches_data(&File::open(index)?, &data)? && index_matches_data(&File::open(&new_index)?, &data)? {
        fs::rename(new_index, index)?;
        tracing::warn!("completed the interrupted vacuum of `{}`", index.display());
    }
    Ok(())
}

/// Whether the needle at the highest offset of the index is in `data`. An empty index describes only an empty volume.
pub(super) fn index_matches_data(index: &File, data: &File) -> io::Result<bool> {
    let length = data.metadata()?.len();
    Ok(highest_entry(index)?.map_or(length <= ALIGNMENT, |entry| entry.is_in(data, length)))
}

/// The lengths of data and index without an interrupted write. None if they are damaged in another way.
fn intact_lengths(data: &File, index: &File) -> io::Result<Option<(u64, u64)>> {
    let entries = length_without_zeros(index)?
        .div_ceil(ENTRY_BYTES)
        .min(index.metadata()?.len() / ENTRY_BYTES);
    let (length, mut bytes) = (data.metadata()?.len(), [0; ENTRY_BYTES as usize]);
    if entries == 0 {
        return Ok(None);
    }
    index.read_exact_at(&mut bytes, (entries - 1) * ENTRY_BYTES)?;
    let last = Entry::parse(bytes);
    data.read_exact_at(&mut bytes[..1], 0)?;
    if bytes[0] != VERSION || !last.is_in(data, length) {
        return Ok(None);
    }
    let end = last.end();
    if end < length {
        let next_needle_end = Entry::header(data, end).map_or(length, Entry::end);
        if length_without_zeros(data)? > next_needle_end || highest_entry(index)? != Some(last) {
            return Ok(None);
        }
    }
    Ok(Some((end, entries * ENTRY_BYTES)))
}

fn highest_entry(index: &File) -> io::Result<Option<Entry>> {
    let (mut reader, mut bytes, mut highest_entry) = (BufReader::new(index), [0; ENTRY_BYTES as usize], None);
    for _ in 0..index.metadata()?.len() / ENTRY_BYTES {
        reader.read_exact(&mut bytes)?;
        highest_entry = highest_entry.max(Some(Entry::parse(bytes)).filter(|entry| entry.offset > 0));
    }
    Ok(highest_entry)
}

/// The location of a needle. A deletion is a needle of size 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    offset: u64,
    key: u64,
    size: u64,
}

impl Entry {
    fn parse(bytes: [u8; ENTRY_BYTES as usize]) -> Self {
        let bits = u128::from_be_bytes(bytes);
        Self {
            key: (bits >> 64) as u64,
            offset: u64::from((bits >> 32) as u32) * ALIGNMENT,
            size: u64::try_from(bits as i32).unwrap_or(0),
        }
    }

    fn header(data: &File, offset: u64) -> Option<Self> {
        let mut bytes = [0; HEADER_BYTES as usize];
        data.read_exact_at(&mut bytes, offset).ok()?;
        let bits = u128::from_be_bytes(bytes);
        Some(Self {
            offset,
            key: (bits >> 32) as u64,
            size: u64::from(bits as u32),
        })
    }

    /// There is always at least one byte of padding.
    const fn end(self) -> u64 {
        self.offset + (HEADER_BYTES + self.size + TRAILER_BYTES + 1).next_multiple_of(ALIGNMENT)
    }

    fn is_in(self, data: &File, length: u64) -> bool {
        self.end() <= length && Self::header(data, self.offset) == Some(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Data and index of a volume whose needles have 20 bytes of content, and take 56.
    fn volume(keys: &[u64]) -> (Vec<u8>, Vec<u8>) {
        let (mut data, mut index) = (vec![3, 0, 0, 0, 0, 0, 0, 0], Vec::new());
        for key in keys {
            let (key, offset, size) = (
                key.to_be_bytes(),
                (data.len() as u32 / 8).to_be_bytes(),
                20_u32.to_be_bytes(),
            );
            index.extend([&key[..], &offset, &size].concat());
            data.extend([&[9; 4][..], &key, &size, &[7; 40]].concat());
        }
        (data, index)
    }

    fn lengths(data: &[u8], index: &[u8]) -> Option<(u64, u64)> {
        let [data, index] = [data, index].map(|content| {
            let file = tempfile::tempfile().unwrap();
            file.write_all_at(content, 0).unwrap();
            file
        });
        intact_lengths(&data, &index).unwrap()
    }

    #[test]
    fn at_most_one_unindexed_needle_is_cut() {
        let (data, index) = volume(&[1, 2, 3]);
        for end in 64..=data.len() {
            for zeros in [0, 4000] {
                let padded = |bytes: &[u8]| [bytes, &vec![0; zeros]].concat();
                let expected = (end <= 120).then_some((64, 16));
                assert_eq!(lengths(&padded(&data[..end]), &padded(&index[..16])), expected, "{end}");
            }
        }
        assert_eq!(lengths(&data, &index[..41]), Some((120, 32)));
        assert_eq!(lengths(&data[..170], &index), None);
        assert_eq!(lengths(&data, &[&index[32..], &index[..32]].concat()), None);
    }

    #[test]
    fn the_new_index_of_a_vacuum_is_used_only_with_the_new_data() {
        for kept in [&[][..], &[1], &[1, 3]] {
            let (old, new) = (volume(&[1, 2, 3]), volume(kept));
            for (data, expected) in [&old, &new] {
                let dir = tempfile::tempdir().unwrap();
                for (name, content) in [("a.b_1.dat", data), ("a.b_1.idx", &old.1), ("a.b_1.cpx", &new.1)] {
                    fs::write(dir.path().join(name), content).unwrap();
                }
                repair(&[dir.path().to_owned()]);
                assert_eq!(fs::read(dir.path().join("a.b_1.idx")).unwrap(), *expected);
            }
        }
    }
}
