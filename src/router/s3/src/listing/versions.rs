//! The versions of one key: which of them is current, and their order.
//!
//! A directory of versions names the current one, and has a copy of its size and `ETag`. That copy is not used:
//! SeaweedFS 4.18 keeps it when the last version is deleted by id while a delete marker remains.

use std::cmp::Reverse;

use super::entry::{Entry, EntryKind, VERSION_FILE_PREFIX};
use super::scan::{BATCH_FIRST, BATCH_MAX, Node};
use super::tree::{Batch, Tree, Unlisted, Versioning};
use crate::filers::VERSIONS_SUFFIX;

/// The id of a version that was written without versioning.
pub(crate) const NULL_ID: &str = "null";
/// An id begins with a time in nanoseconds, in 16 hexadecimal digits. Values above this count down from `i64::MAX`, so
/// that the newest file sorts first. Older releases counted up.
const INVERTED_ABOVE: i64 = 0x4000_0000_0000_0000;

/// Sorts a key's versions, newest first.
type Rank = (Reverse<i64>, String);

pub(crate) fn is_id(text: &str) -> bool {
    text == NULL_ID || (text.bytes().all(|it| it.is_ascii_hexdigit()) && counter(text).is_some())
}

pub(super) fn id(version: &Entry) -> &str {
    match &version.version_id {
        Some(id) if version.is_version() => id,
        _ => NULL_ID,
    }
}

fn counter(id: &str) -> Option<i64> {
    i64::from_str_radix(id.get(..16)?, 16).ok()
}

pub(crate) fn is_inverted(id: &str) -> bool {
    counter(id) > Some(INVERTED_ABOVE)
}

fn rank_of_id(id: &str) -> Rank {
    let counter = counter(id).unwrap_or_default();
    let time_ns = if is_inverted(id) { i64::MAX - counter } else { counter };
    (Reverse(time_ns), id.to_owned())
}

/// One key of a page, with access to its versions.
#[derive(Debug)]
pub(super) struct Versions<'a, T> {
    tree: &'a T,
    key: &'a str,
    /// The file under the key's own name.
    plain: Option<Entry>,
    /// The first entries of the directory of versions.
    first: Batch,
    /// The version or delete marker that a `GET` finds.
    pub(super) current: Option<Entry>,
}

impl<'a, T: Tree> Versions<'a, T> {
    pub(super) async fn of(tree: &'a T, key: &'a str, node: Node, versioning: Versioning) -> Result<Self, Unlisted> {
        let mut versions = Self {
            tree,
            key,
            plain: node.entry,
            first: Batch {
                entries: Vec::new(),
                is_last: true,
            },
            current: None,
        };
        let Some(directory) = node.versions else {
            versions.current = versions.plain.clone();
            return Ok(versions);
        };
        versions.first = match node.contents {
            Some(first) => first,
            None => tree.read(&versions.directory(), "", BATCH_FIRST).await?,
        };
        if directory.latest_id.is_none() && versions.plain.is_none() && !key.ends_with('/') {
            // The upload that removed the pointer may have come after the scan had passed the key's own name.
            versions.plain = tree.lookup(key).await?.filter(Entry::is_object);
        }
        versions.current = versions
            .find_current(directory.latest_id.as_deref(), versioning)
            .await?;
        Ok(versions)
    }

    async fn find_current(&self, latest_id: Option<&str>, versioning: Versioning) -> Result<Option<Entry>, Unlisted> {
        match latest_id {
            Some(id) => {
                if let Some(latest) = self.find(id).await? {
                    // Storing a directory marker again leaves its delete marker in place.
                    let is_newer = |plain: &&Entry| self.key.ends_with('/') && plain.modified > latest.modified;
                    return Ok(Some(self.plain.as_ref().filter(is_newer).cloned().unwrap_or(latest)));
                }
            }
            None if self.plain.is_some() || versioning != Versioning::Recovering => return Ok(self.plain.clone()),
            None => {}
        }
        Ok(self.older_than(None, 1).await?.pop())
    }

    /// Up to `count` versions and delete markers, newest first, that follow the one with the id `marker`. That one may
    /// have been deleted.
    pub(super) async fn older_than(&self, marker: Option<&str>, count: usize) -> Result<Vec<Entry>, Unlisted> {
        let null = match self.current.as_ref().filter(|current| id(current) == NULL_ID) {
            Some(current) => Some(current.clone()),
            None if self.plain.is_some() => self.plain.clone(),
            None => self.find(NULL_ID).await?,
        };
        let after = match marker {
            Some(NULL_ID) => null.as_ref().map(|null| self.rank(null)),
            marker => marker.map(rank_of_id),
        };
        let is_wanted = |version: &Entry| after.as_ref().is_none_or(|after| self.rank(version) > *after);
        let mut found = Vec::from_iter(null.filter(is_wanted));
        let (mut later, mut newest_first): (Option<Batch>, usize) = (None, 0);
        loop {
            let batch = later.as_ref().unwrap_or(&self.first);
            let versions = batch.entries.iter().filter(|it| it.is_version() && id(it) != NULL_ID);
            for version in versions.filter(|version| is_wanted(version)) {
                newest_first += usize::from(is_inverted(id(version)));
                found.push(version.clone());
            }
            found.sort_by_cached_key(|version| self.rank(version));
            found.truncate(count);
            let last = batch.entries.last().filter(|_| !batch.is_last && newest_first < count);
            let Some(cursor) = last.and_then(|last| next_cursor(last, marker)) else {
                return Ok(found);
            };
            later = Some(self.tree.read(&self.directory(), &cursor, BATCH_MAX).await?);
        }
    }

    fn rank(&self, version: &Entry) -> Rank {
        let time_ns = match (id(version), &version.version_id) {
            (NULL_ID, _) if self.current.as_ref() == Some(version) => i64::MAX,
            (NULL_ID, Some(_)) => version.written_ns,
            // It has no id, even if it was stored between two delete markers.
            (NULL_ID, None) if version.kind == EntryKind::DirectoryMarker => version.written_ns,
            (NULL_ID, _) => i64::MIN,
            (id, _) => return rank_of_id(id),
        };
        (Reverse(time_ns), String::new())
    }

    async fn find(&self, id: &str) -> Result<Option<Entry>, Unlisted> {
        let name = format!("{VERSION_FILE_PREFIX}{id}");
        let found = match self.first.entries.iter().find(|entry| entry.name == name) {
            None if !self.first.is_last => self.tree.lookup(&(self.directory() + &name)).await?,
            found => found.cloned(),
        };
        Ok(found.filter(Entry::is_version))
    }

    fn directory(&self) -> String {
        format!("{}{VERSIONS_SUFFIX}/", self.key)
    }
}

/// The name after which the search for versions continues, or `None` if no version can follow `last`.
fn next_cursor(last: &Entry, marker: Option<&str>) -> Option<String> {
    let Some(id) = last.name.strip_prefix(VERSION_FILE_PREFIX) else {
        return (last.name.as_str() < VERSION_FILE_PREFIX).then(|| VERSION_FILE_PREFIX.to_owned());
    };
    // Ids that count up sort first and must all be read. Of the others, those up to the marker can be skipped.
    let skipped = marker.filter(|marker| is_inverted(id) && is_inverted(marker) && id < *marker);
    Some(format!("{VERSION_FILE_PREFIX}{}", skipped.unwrap_or(id)))
}
