//! A set of object keys in a temporary file, so that memory does not grow with a bucket.
//!
//! The file is a series of hash tables, each twice the size of the one before. A key's digest is in the first table
//! whose block for it had room, so nothing is ever moved.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use aws_lc_rs::digest::{SHA256, digest};

use crate::{Context as _, Result};

const DIGEST_BYTES: usize = 16;
const BLOCK_BYTES: usize = 32 * DIGEST_BYTES;
/// The first table has 64 blocks, and the last would hold 2⁴⁵ keys.
const TABLE_BITS: std::ops::Range<u32> = 6..41;

type Digest = [u8; DIGEST_BYTES];

/// Takes up to about 64 bytes of disk space for each key. The file has no name, and goes with the value.
#[derive(Debug)]
pub(super) struct KeySet(Arc<File>);

impl KeySet {
    pub(super) fn new(directory: &Path) -> Result<Self> {
        let file = std::fs::create_dir_all(directory).and_then(|()| tempfile::tempfile_in(directory));
        let file = file.with_context(|| format!("cannot create a file in `{}`", directory.display()))?;
        Ok(Self(Arc::new(file)))
    }

    /// Whether each key is in the set.
    pub(super) async fn contains(&self, keys: &[&str]) -> Result<Vec<bool>> {
        self.each(keys, |file, digest| Ok(vacancy(file, digest)?.is_none()))
            .await
    }

    pub(super) async fn insert(&mut self, keys: &[&str]) -> Result<()> {
        let insert = |file: &File, digest: &Digest| match vacancy(file, digest)? {
            Some(offset) => file.write_all_at(digest, offset),
            None => Ok(()),
        };
        self.each(keys, insert).await.map(drop)
    }

    async fn each<T: Send + 'static>(
        &self,
        keys: &[&str],
        visit: fn(&File, &Digest) -> io::Result<T>,
    ) -> Result<Vec<T>> {
        let (file, digests) = (self.0.clone(), Vec::from_iter(keys.iter().copied().map(digest_of)));
        let work = move || digests.iter().map(|it| visit(&file, it)).collect::<io::Result<_>>();
        let operation = "cannot use the list of saved keys in work_dir";
        let visited = tokio::task::spawn_blocking(work).await.context(operation)?;
        visited.context(operation)
    }
}

fn digest_of(key: &str) -> Digest {
    let mut short = Digest::default();
    short.copy_from_slice(&digest(&SHA256, key.as_bytes()).as_ref()[..DIGEST_BYTES]);
    // Zeros mark a free slot.
    short[0] |= 1;
    short
}

/// The offset at which `digest` belongs, or none if it is there already.
fn vacancy(file: &File, digest: &Digest) -> io::Result<Option<u64>> {
    let hash = u64::from_be_bytes(digest.last_chunk().copied().unwrap_or_default());
    for bits in TABLE_BITS {
        let table = (1 << bits) - (1 << TABLE_BITS.start);
        let start = (table + hash % (1 << bits)) * BLOCK_BYTES as u64;
        // What lies beyond the end of the file is free.
        let mut block = [0; BLOCK_BYTES];
        file.read_at(&mut block, start)?;
        for (offset, slot) in (start..).step_by(DIGEST_BYTES).zip(block.chunks(DIGEST_BYTES)) {
            if slot == digest {
                return Ok(None);
            } else if slot[0] == 0 {
                return Ok(Some(offset));
            }
        }
    }
    Err(io::ErrorKind::FileTooLarge.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn keys_are_found_after_several_tables_have_filled() {
        let directory = tempfile::tempdir().unwrap();
        let mut set = KeySet::new(directory.path()).unwrap();
        let keys = Vec::from_iter((0..40_000).map(|number| format!("key/{number}")));
        let keys = Vec::from_iter(keys.iter().map(String::as_str));
        for _ in 0..2 {
            set.insert(&Vec::from_iter(keys.iter().step_by(2).copied()))
                .await
                .unwrap();
        }
        let found = set.contains(&keys).await.unwrap();
        assert!(found == [true, false].repeat(20_000));
        assert!(set.0.metadata().unwrap().len() <= 20_000 * 64);
    }
}
