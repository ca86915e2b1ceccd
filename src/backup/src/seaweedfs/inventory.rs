//! A bucket's keys in the metadata store, read once and kept in temporary files.
//!
//! An object whose entry is the same as in the previous snapshot needs no request at all.

use std::io::SeekFrom;
use std::path::Path;

use tokio::fs::File;
use tokio::io::{AsyncBufReadExt as _, AsyncSeekExt as _, AsyncWriteExt as _, BufStream};

use super::filers::Filers;
use super::key_set::KeySet;
use super::listing::Object;
use super::walk::{StoredKey, Walk};
use crate::{Context as _, Result};

const OPERATION: &str = "cannot use the list of stored keys in work_dir";

pub(super) struct Inventory {
    /// One line for each page of keys.
    pages: BufStream<File>,
    /// The fingerprints cover the entries' paths.
    fingerprints: KeySet,
    /// The keys with an entry that has none, such as a version. It can hide a plain file of the same key.
    others: KeySet,
}

impl Inventory {
    pub(super) async fn read(filers: &Filers, bucket: &str, scratch_dir: &Path) -> Result<Self> {
        let mut inventory = Self {
            fingerprints: KeySet::new(scratch_dir)?,
            others: KeySet::new(scratch_dir)?,
            pages: BufStream::new(tempfile::tempfile_in(scratch_dir).context(OPERATION)?.into()),
        };
        let mut walk = Walk::new(filers, bucket).await?;
        while let Some(keys) = walk.next().await? {
            let fingerprints = Vec::from_iter(keys.iter().filter_map(|it| it.fingerprint.as_deref()));
            inventory.fingerprints.insert(&fingerprints).await?;
            let others = keys.iter().filter(|it| it.fingerprint.is_none());
            let others = Vec::from_iter(others.map(|it| it.key.as_str()));
            inventory.others.insert(&others).await?;
            let mut line = serde_json::to_vec(&keys).context(OPERATION)?;
            line.push(b'\n');
            inventory.pages.write_all(&line).await.context(OPERATION)?;
        }
        inventory.pages.flush().await.context(OPERATION)?;
        inventory.pages.seek(SeekFrom::Start(0)).await.context(OPERATION)?;
        Ok(inventory)
    }

    /// Those objects of an earlier snapshot whose entries have not changed.
    pub(super) async fn unchanged(&self, objects: Vec<Object>) -> Result<Vec<Object>> {
        let fingerprints = Vec::from_iter(objects.iter().map(|it| it.fingerprint.as_deref().unwrap_or_default()));
        let is_same = self.fingerprints.contains(&fingerprints).await?;
        let keys = Vec::from_iter(objects.iter().map(|it| it.key.as_str()));
        let is_hidden = self.others.contains(&keys).await?;
        let objects = objects.into_iter().zip(is_same).zip(is_hidden);
        Ok(objects
            .filter_map(|((object, is_same), is_hidden)| (is_same && !is_hidden).then_some(object))
            .collect())
    }

    /// The next page of keys, or none at the end. A key that has a version loses the fingerprint of its plain file.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<StoredKey>>> {
        let mut line = String::new();
        if self.pages.read_line(&mut line).await.context(OPERATION)? == 0 {
            return Ok(None);
        }
        let mut keys: Vec<StoredKey> = serde_json::from_str(&line).context(OPERATION)?;
        let names = Vec::from_iter(keys.iter().map(|it| it.key.as_str()));
        let is_hidden = self.others.contains(&names).await?;
        for (key, is_hidden) in keys.iter_mut().zip(is_hidden) {
            key.fingerprint.take_if(|_| is_hidden);
        }
        Ok(Some(keys))
    }
}
