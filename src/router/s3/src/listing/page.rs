//! Builds one page of a listing from a bucket's tree, depth first.
//!
//! Invariant: the bound only rises, and every key below it is in this page, in an earlier one, or has no place in the
//! listing. So a page can end after any key, and the next one loses nothing.

use super::bound::Bound;
use super::entry::{Entry, EntryKind};
use super::marker::Marker;
use super::query::{Operation, Query};
use super::scan::{Node, Scan, Step};
use super::tree::{Tree, Unlisted, Versioning, is_in_upload};
use super::versions::{self, Versions};

/// One element of a page.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Item {
    Version { key: String, entry: Entry, is_latest: bool },
    CommonPrefix(String),
}

/// The items of one page, in order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Page {
    pub(super) items: Vec<Item>,
    /// None if this is the last page.
    pub(super) next: Option<Marker>,
}

impl Page {
    pub(super) async fn read(tree: &impl Tree, query: &Query, versioning: Versioning) -> Result<Self, Unlisted> {
        let mut page = Self::default();
        let marker = query.start();
        let start = start(query, &marker);
        let (mut bound, mut scans) = (
            start.clone(),
            Vec::from_iter(first_scan(tree, query, versioning).await?),
        );
        while let Some(scan) = scans.last_mut() {
            if bound != start && tree.is_spent() {
                page.next = Some(early_end(query, &bound));
                break;
            }
            // One more than fits shows that the page is not the last.
            let room = query.page_size() + 1 - page.items.len();
            let is_rolled_up = matches!(&bound, Bound::After(key) if query.common_prefix(key).is_some());
            let (key, node) = match scan.step(tree, &bound, if is_rolled_up { 1 } else { room }).await? {
                Step::Key(key, node) => (key, node),
                Step::Directory(directory, node) => {
                    scans.push(Scan::new(directory, "", node, versioning));
                    continue;
                }
                Step::Again => continue,
                Step::End => {
                    scans.pop();
                    continue;
                }
            };
            let version_id = marker.version_id.as_deref().filter(|_| key == marker.key);
            let versions = Versions::of(tree, &key, node, versioning).await?;
            page.items.extend(items(query, &key, versions, version_id, room).await?);
            bound = match page.items.last() {
                Some(Item::CommonPrefix(prefix)) if key.starts_with(prefix) => Bound::Past(prefix.clone()),
                _ => Bound::After(key),
            };
            if page.items.len() > query.page_size() {
                page.items.truncate(query.page_size());
                page.next = page.items.last().map(|last| last.marker(query));
                break;
            }
        }
        Ok(page)
    }
}

impl Item {
    fn marker(&self, query: &Query) -> Marker {
        let (key, version_id) = match self {
            Self::Version { key, entry, .. } => (key, Some(versions::id(entry).to_owned())),
            Self::CommonPrefix(prefix) => (prefix, None),
        };
        Marker {
            key: key.clone(),
            version_id: version_id.filter(|_| query.operation == Operation::ListObjectVersions),
            is_unfinished: false,
        }
    }
}

fn start(query: &Query, marker: &Marker) -> Bound {
    let key = marker.key.clone();
    match query.common_prefix(&marker.key) {
        _ if marker.key < query.prefix => Bound::From(query.prefix.clone()),
        // A common prefix is returned only if it sorts after the marker.
        Some(prefix) if !marker.is_unfinished => Bound::Past(prefix.to_owned()),
        None if marker.version_id.is_some() => Bound::From(key),
        _ => Bound::After(key),
    }
}

fn early_end(query: &Query, bound: &Bound) -> Marker {
    Marker {
        key: bound.key().to_owned(),
        version_id: None,
        is_unfinished: matches!(bound, Bound::After(key) if query.common_prefix(key).is_some()),
    }
}

/// The scan of the deepest directory that the prefix names, unless the page is known to be empty.
async fn first_scan(tree: &impl Tree, query: &Query, versioning: Versioning) -> Result<Option<Scan>, Unlisted> {
    let name_prefix = query.prefix.rsplit('/').next().unwrap_or_default();
    let directory = query.prefix.strip_suffix(name_prefix).unwrap_or_default();
    if query.max_keys == 0 || is_in_upload(directory) {
        return Ok(None);
    }
    let mut node = Node::default();
    if let Some(path) = query.prefix.strip_suffix('/') {
        let Some(entry) = tree.lookup(path).await?.filter(Entry::is_directory) else {
            return Ok(None);
        };
        node.entry = Some(entry).filter(|it| it.kind == EntryKind::DirectoryMarker);
    }
    Ok(Some(Scan::new(directory.to_owned(), name_prefix, node, versioning)))
}

/// Up to `room` items for one key.
async fn items(
    query: &Query,
    key: &str,
    versions: Versions<'_, impl Tree>,
    version_id_marker: Option<&str>,
    room: usize,
) -> Result<Vec<Item>, Unlisted> {
    let common_prefix = query.common_prefix(key);
    let (latest_id, entries) = if query.operation == Operation::ListObjectVersions {
        let count = common_prefix.map_or(room, |_| 1);
        let entries = versions.older_than(version_id_marker, count).await?;
        (versions.current.as_ref().map(versions::id), entries)
    } else {
        let live = versions.current.filter(|it| it.kind != EntryKind::DeleteMarker);
        (None, Vec::from_iter(live))
    };
    let item = |entry: Entry| match common_prefix {
        Some(prefix) => Item::CommonPrefix(prefix.to_owned()),
        None => Item::Version {
            key: key.to_owned(),
            is_latest: latest_id == Some(versions::id(&entry)),
            entry,
        },
    };
    Ok(entries.into_iter().map(item).collect())
}

#[cfg(test)]
#[path = "page_test.rs"]
mod tests;
