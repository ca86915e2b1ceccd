//! Returns the keys and subdirectories of one directory in the byte order of keys.
//!
//! A filer sorts by name, which differs from that order in two ways:
//!
//! - The directory `net` sorts as `net/`, after its sibling `net-large`. It is held back until the scan has passed `net/`.
//! - The key `net` has its versions in `net.versions`, after `net-large` too. So when a batch ends, the scan looks up
//!   the versions of those keys that sort before the batch's last name, while their directories sort after it.
//!
//! Invariant: every key up to `cursor` that the bound does not exclude has been returned or is in `pending`.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;

use super::bound::Bound;
use super::entry::{Entry, EntryKind};
use super::tree::{Batch, Tree, Unlisted, Versioning, is_in_upload};
use crate::filers::VERSIONS_SUFFIX;

/// The size of a directory's first batch, unless a long run of its entries is expected.
pub(super) const BATCH_FIRST: usize = 32;
/// The size of later batches. A default page and the entry that shows whether it is the last fit into one. The agents
/// recognise the filers' own listings by the sizes 1000 and 1024.
pub(super) const BATCH_MAX: usize = 1008;
/// The most concurrent requests of one page.
const CONCURRENT_MAX: usize = 8;
/// Subdirectories are read in advance once a page has entered this many.
const READ_AHEAD_AFTER: usize = 3;
/// How far the scan looks for subdirectories to read in advance.
const LOOKAHEAD: usize = 4 * CONCURRENT_MAX;

/// What is stored for one key, or for one subdirectory.
#[derive(Debug, Default)]
pub(super) struct Node {
    /// The null version. For a subdirectory, its directory marker.
    pub(super) entry: Option<Entry>,
    /// The directory of the key's versions.
    pub(super) versions: Option<Entry>,
    /// The first entries of the subdirectory or of `versions`, if they were read in advance.
    pub(super) contents: Option<Batch>,
}

/// The next thing in a directory.
#[derive(Debug)]
pub(super) enum Step {
    /// A key. It may have no version.
    Key(String, Node),
    Directory(String, Node),
    /// The scan has advanced, and has nothing to return yet.
    Again,
    End,
}

/// The state of one directory's scan.
#[derive(Debug)]
pub(super) struct Scan {
    directory: String,
    /// Only keys whose rest begins with this are wanted.
    name_prefix: String,
    versioning: Versioning,
    /// The last name that was read or skipped.
    cursor: Option<String>,
    is_complete: bool,
    /// By the rest of the key. That of a subdirectory ends in a slash, and that of the directory's own marker is empty.
    pending: BTreeMap<String, Node>,
    /// The directory's first entries, if they were read in advance.
    first: Option<Batch>,
    has_read: bool,
    directories_entered: usize,
}

impl Scan {
    pub(super) fn new(directory: String, name_prefix: &str, node: Node, versioning: Versioning) -> Self {
        let own_marker = Node {
            entry: node.entry,
            ..Node::default()
        };
        let wants_marker = name_prefix.is_empty() && !directory.is_empty();
        Self {
            directory,
            name_prefix: name_prefix.to_owned(),
            versioning,
            cursor: None,
            is_complete: false,
            pending: wants_marker.then(|| (String::new(), own_marker)).into_iter().collect(),
            first: node.contents,
            has_read: false,
            directories_entered: 0,
        }
    }

    /// Advances by one step. `wanted` estimates how many more keys the page takes from this directory.
    pub(super) async fn step(&mut self, tree: &impl Tree, bound: &Bound, wanted: usize) -> Result<Step, Unlisted> {
        if bound.excludes_all(&self.directory) {
            return Ok(Step::End);
        }
        let is_known = |rest: &String| self.is_complete || self.cursor.as_ref().is_some_and(|cursor| rest <= cursor);
        let Some((rest, node)) = self.pending.first_key_value().filter(|(rest, _)| is_known(rest)) else {
            if self.is_complete {
                return Ok(Step::End);
            }
            self.advance(tree, bound, wanted).await?;
            return Ok(Step::Again);
        };
        let (key, is_directory) = (format!("{}{rest}", self.directory), rest.ends_with('/'));
        if self.is_excluded(rest, bound) {
            self.pending.pop_first();
            return Ok(Step::Again);
        }
        // The first subdirectories may fill the page, and one of them is entered in the middle.
        if Self::unread_directory(rest, node).is_some()
            && !(is_directory && self.directories_entered < READ_AHEAD_AFTER)
        {
            self.read_ahead(tree, bound, wanted).await?;
        }
        self.directories_entered += usize::from(is_directory);
        let node = self.pending.pop_first().map(|(_, node)| node).unwrap_or_default();
        Ok(if is_directory {
            Step::Directory(key, node)
        } else {
            Step::Key(key, node)
        })
    }

    fn is_excluded(&self, rest: &str, bound: &Bound) -> bool {
        let key = format!("{}{rest}", self.directory);
        if rest.ends_with('/') {
            bound.excludes_all(&key)
        } else {
            bound.excludes(&key)
        }
    }

    /// The directory, relative to this one, that must be read for a node.
    fn unread_directory(rest: &str, node: &Node) -> Option<String> {
        match (&node.contents, &node.versions) {
            (Some(_), _) => None,
            (None, Some(_)) => Some(format!("{rest}{VERSIONS_SUFFIX}/")),
            (None, None) => rest.ends_with('/').then(|| rest.to_owned()),
        }
    }

    /// Reads the first entries of the next few subdirectories concurrently.
    async fn read_ahead(&mut self, tree: &impl Tree, bound: &Bound, wanted: usize) -> Result<(), Unlisted> {
        let mut unread: Vec<(String, String)> = Vec::new();
        for (rest, node) in self.pending.iter().take(LOOKAHEAD) {
            let directory = Self::unread_directory(rest, node);
            let is_new = |directory: &String| unread.iter().all(|(_, other)| other != directory);
            if let Some(directory) = directory.filter(|it| is_new(it) && !self.is_excluded(rest, bound)) {
                unread.push((rest.clone(), directory));
            }
        }
        unread.truncate(wanted.clamp(1, CONCURRENT_MAX));
        let paths = Vec::from_iter(unread.iter().map(|(_, it)| format!("{}{it}", self.directory)));
        let reads = Vec::from_iter(paths.iter().map(|path| tree.read(path, "", BATCH_FIRST)));
        for ((rest, directory), batch) in unread.into_iter().zip(try_join_all(reads).await?) {
            if rest != directory
                && batch.is_last
                && batch.entries.iter().all(Entry::is_version)
                && let Some(as_subdirectory) = self.pending.get_mut(&directory)
            {
                // It holds no other keys, so it need not be read again.
                as_subdirectory.contents = Some(Batch {
                    entries: Vec::new(),
                    is_last: true,
                });
            }
            self.pending.entry(rest).or_default().contents = Some(batch);
        }
        Ok(())
    }

    /// Moves the cursor: to the bound if that is ahead, and otherwise over the next batch.
    async fn advance(&mut self, tree: &impl Tree, bound: &Bound, wanted: usize) -> Result<(), Unlisted> {
        let batch = match (self.first.take(), bound.seek(&self.directory)) {
            (Some(first), _) => first,
            (None, target) if target > self.cursor => return self.seek(tree, bound, target).await,
            (None, _) => {
                // Few names may match a prefix, and few subdirectories may fill the page.
                let is_at_prefix = bound.key() == format!("{}{}", self.directory, self.name_prefix);
                let expects_few = (is_at_prefix && !self.name_prefix.is_empty()) || self.directories_entered > 0;
                let limit = match wanted {
                    _ if expects_few && !self.has_read => BATCH_FIRST,
                    _ if self.has_read && wanted < BATCH_FIRST => 8 * BATCH_FIRST,
                    wanted => wanted
                        .saturating_add(8)
                        .next_multiple_of(16)
                        .clamp(BATCH_FIRST, BATCH_MAX),
                };
                let after = self.cursor.as_deref().unwrap_or_default();
                tree.read(&self.directory, after, limit).await?
            }
        };
        self.has_read = true;
        self.is_complete = batch.is_last;
        let before = self.cursor.clone();
        if let Some(last) = batch.entries.last() {
            self.is_complete |= last.name > self.name_prefix && !last.name.starts_with(&self.name_prefix);
            self.cursor = Some(last.name.clone());
        }
        batch.entries.into_iter().for_each(|entry| self.add(entry));
        self.find_later_versions(tree, bound, before.as_deref()).await
    }

    async fn seek(&mut self, tree: &impl Tree, bound: &Bound, target: Option<String>) -> Result<(), Unlisted> {
        let is_skipped = |name: &&str| Some(*name) > self.cursor.as_deref() && name.starts_with(&self.name_prefix);
        let names = bound.skipped_directories(&self.directory).filter(is_skipped);
        let names = Vec::from_iter(names.map(str::to_owned));
        for entry in self.look_up(tree, &names).await? {
            self.add(entry);
        }
        self.cursor = target;
        Ok(())
    }

    /// Looks up the versions of the keys after `before` and up to the cursor, where their directory is after the cursor.
    async fn find_later_versions(
        &mut self,
        tree: &impl Tree,
        bound: &Bound,
        before: Option<&str>,
    ) -> Result<(), Unlisted> {
        let is_needed = self.versioning != Versioning::Off && !self.is_complete;
        let Some(cursor) = self.cursor.as_deref().filter(|_| is_needed) else {
            return Ok(());
        };
        let splits = (0..=cursor.len()).filter_map(|at| cursor.split_at_checked(at));
        let keys = splits.filter(|(_, tail)| *tail < VERSIONS_SUFFIX).map(|(key, _)| key);
        let keys = keys.filter(|key| Some(*key) > before && self.is_wanted(key) && !self.is_excluded(key, bound));
        let names = Vec::from_iter(keys.map(|key| format!("{key}{VERSIONS_SUFFIX}")));
        for entry in self.look_up(tree, &names).await? {
            self.add_versions(&entry);
        }
        Ok(())
    }

    async fn look_up(&self, tree: &impl Tree, names: &[String]) -> Result<Vec<Entry>, Unlisted> {
        let mut found = Vec::new();
        for names in names.chunks(CONCURRENT_MAX) {
            let paths = Vec::from_iter(names.iter().map(|name| format!("{}{name}", self.directory)));
            let lookups = Vec::from_iter(paths.iter().map(|path| tree.lookup(path)));
            found.extend(try_join_all(lookups).await?.into_iter().flatten());
        }
        Ok(found)
    }

    fn is_wanted(&self, rest: &str) -> bool {
        rest.starts_with(&self.name_prefix) && !(rest.is_empty() && self.directory.is_empty())
    }

    /// Every entry gets a node, even one that is no object, so that a page that ends early has advanced.
    fn add(&mut self, entry: Entry) {
        if !self.is_wanted(&entry.name) {
            return;
        }
        if entry.is_directory() && is_in_upload(&format!("{}{}", self.directory, entry.name)) {
            self.pending.entry(entry.name).or_default();
            return;
        }
        self.add_versions(&entry);
        if entry.is_directory() {
            let node = self.pending.entry(format!("{}/", entry.name)).or_default();
            node.entry = (entry.kind == EntryKind::DirectoryMarker).then(|| entry.clone());
            if !entry.is_object() {
                return;
            }
        }
        let holds_versions = self.versioning != Versioning::Off
            && self
                .directory
                .strip_suffix('/')
                .is_some_and(|it| it.ends_with(VERSIONS_SUFFIX));
        let node = self.pending.entry(entry.name.clone()).or_default();
        node.entry = Some(entry).filter(|it| it.is_object() && !(holds_versions && it.is_version()));
    }

    fn add_versions(&mut self, entry: &Entry) {
        if self.versioning != Versioning::Off
            && entry.is_directory()
            && let Some(key) = entry.name.strip_suffix(VERSIONS_SUFFIX)
            && self.is_wanted(key)
        {
            self.pending.entry(key.to_owned()).or_default().versions = Some(entry.clone());
        }
    }
}
