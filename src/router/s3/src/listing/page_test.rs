//! Compares pages with a sorted map, on trees in memory whose batches and pages end at arbitrary points.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::FutureExt as _;
use proptest::prelude::*;

use super::super::tree::Batch;
use super::*;

/// They share beginnings, sort on both sides of the slash and of `.versions`, or are reserved.
const NAMES: [&str; 13] = [
    "a",
    "a b",
    "a-",
    "a-1",
    "a.json",
    "a.versions",
    "a.w",
    "a0",
    "a😀",
    "b",
    ".versions",
    ".uploads",
    "v_1",
];

#[derive(Debug, Default)]
struct MemoryTree {
    /// By directory and name.
    entries: BTreeMap<(String, String), Entry>,
    batch_max: usize,
    requests_max: usize,
    requests: AtomicUsize,
}

impl MemoryTree {
    /// The entry at a path, created with its parents as a directory.
    fn entry(&mut self, path: &str) -> &mut Entry {
        let (directory, name) = split(path);
        if let Some(parent) = directory.strip_suffix('/') {
            let parent = self.entry(parent);
            if parent.kind == EntryKind::File {
                parent.kind = EntryKind::PrefixObject;
            }
        }
        self.entries.entry((directory, name.clone())).or_insert_with(|| Entry {
            name,
            kind: EntryKind::Directory,
            ..Entry::default()
        })
    }

    fn put_null(&mut self, key: &str) {
        let is_new = !self.entries.contains_key(&split(key));
        let entry = self.entry(key);
        entry.kind = match entry.kind {
            EntryKind::Directory | EntryKind::PrefixObject if !is_new => EntryKind::PrefixObject,
            _ => EntryKind::File,
        };
    }

    fn put_version(&mut self, key: &str, id: &str, kind: EntryKind) {
        let version = self.entry(&format!("{key}.versions/v_{id}"));
        (version.kind, version.version_id) = (kind, Some(id.to_owned()));
        self.entry(&format!("{key}.versions")).latest_id = Some(id.to_owned());
    }
}

fn split(path: &str) -> (String, String) {
    let (directory, name) = path.split_at(path.rfind('/').map_or(0, |at| at + 1));
    (directory.to_owned(), name.to_owned())
}

impl Tree for MemoryTree {
    async fn read(&self, directory: &str, after: &str, limit: usize) -> Result<Batch, Unlisted> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let limit = limit.min(self.batch_max);
        let entries = self.entries.range((directory.to_owned(), format!("{after}\0"))..);
        let entries = entries.take_while(|((parent, _), _)| parent == directory).take(limit);
        let entries = Vec::from_iter(entries.map(|(_, entry)| entry.clone()));
        Ok(Batch {
            is_last: entries.len() < limit,
            entries,
        })
    }

    async fn lookup(&self, path: &str) -> Result<Option<Entry>, Unlisted> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        Ok(self.entries.get(&split(path)).cloned())
    }

    fn is_spent(&self) -> bool {
        self.requests.load(Ordering::Relaxed) > self.requests_max
    }
}

/// A key and a version id, or a common prefix and nothing.
type Line = (String, String);

/// Follows the markers to the end. Also returns the most requests that one page took.
fn list_all(tree: &MemoryTree, mut query: Query, versioning: Versioning) -> (Vec<Line>, usize) {
    let (mut lines, mut requests_max) = (Vec::new(), 0);
    for _ in 0..100_000 {
        tree.requests.store(0, Ordering::Relaxed);
        let page = Page::read(tree, &query, versioning).now_or_never().unwrap().unwrap();
        requests_max = requests_max.max(tree.requests.load(Ordering::Relaxed));
        assert!(page.items.len() <= query.max_keys);
        assert!(page.next.is_none() || page.items.len() == query.max_keys || tree.is_spent());
        lines.extend(page.items.into_iter().map(|item| match item {
            Item::Version { key, entry, .. } => (key, versions::id(&entry).to_owned()),
            Item::CommonPrefix(prefix) => (prefix, String::new()),
        }));
        let Some(next) = page.next else {
            return (lines, requests_max);
        };
        match query.operation {
            Operation::ListObjectsV2 => query.continuation_token = Some(next.to_token()),
            _ => (query.marker, query.version_id_marker) = (next.to_text(), next.version_id.unwrap_or_default()),
        }
    }
    panic!("the listing does not end");
}

/// `objects` has each key's ids, newest first, and whether they are delete markers.
fn expected(objects: &BTreeMap<String, Vec<(String, bool)>>, query: &Query) -> Vec<Line> {
    let (mut lines, mut prefixes) = (Vec::new(), BTreeSet::new());
    for (key, versions) in objects.iter().filter(|(key, _)| key.starts_with(&query.prefix)) {
        let shown = match query.operation {
            Operation::ListObjectVersions => &versions[..],
            _ if versions[0].1 => continue,
            _ => &versions[..1],
        };
        let cut = key[query.prefix.len()..].find(&query.delimiter);
        match cut.filter(|_| !query.delimiter.is_empty()) {
            Some(at) => drop(prefixes.insert(&key[..query.prefix.len() + at + query.delimiter.len()])),
            None => lines.extend(shown.iter().map(|(id, _)| (key.clone(), id.clone()))),
        }
    }
    lines.extend(prefixes.into_iter().map(|prefix| (prefix.to_owned(), String::new())));
    lines.retain(|(name, _)| *name > query.marker);
    lines.sort_by(|left, right| left.0.cmp(&right.0));
    lines
}

/// The first ids count up, as those of old releases do.
fn version_id(nth: usize, counts_up: bool) -> String {
    let time = 1_000 + i64::try_from(nth).unwrap();
    format!("{:016x}00", if counts_up { time } else { i64::MAX - time })
}

fn key() -> impl Strategy<Value = String> {
    prop::collection::vec(prop::sample::select(&NAMES[..]), 1..4).prop_map(|names| names.join("/"))
}

/// The beginning of a key, perhaps with another character.
fn fragment() -> impl Strategy<Value = String> {
    let tail = prop::sample::select(&["", "", "", "/", "-", "~", "\0"][..]);
    (key(), 0..12_usize, tail).prop_map(|(key, length, tail)| key.chars().take(length).collect::<String>() + tail)
}

fn query() -> impl Strategy<Value = Query> {
    let text = || prop_oneof![Just(String::new()), fragment()];
    let operation = prop::sample::select(&["", "list-type=2", "versions"][..]);
    let delimiter = prop::sample::select(&["", "", "/", "/", "-", ".", "a", "/a", "s/"][..]);
    (operation, text(), text(), delimiter, 1..6_usize).prop_map(|(operation, prefix, marker, delimiter, max_keys)| {
        Query {
            prefix,
            marker,
            delimiter: delimiter.to_owned(),
            max_keys,
            ..Query::parse("b", operation).unwrap()
        }
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[test]
    fn pages_match_a_sorted_map(
        null_keys in prop::collection::vec(key(), 0..30),
        changes in prop::collection::vec((key(), any::<bool>(), 1..4_usize), 0..30),
        has_versioning: bool,
        queries in prop::collection::vec(query(), 8),
        batch_max in 1..8_usize,
        requests_max in prop_oneof![0..6_usize, Just(usize::MAX)],
    ) {
        let mut tree = MemoryTree { batch_max, requests_max, ..MemoryTree::default() };
        tree.put_null(&format!(".uploads/{}_id/0001.part", "f".repeat(40)));
        let mut objects: BTreeMap<String, Vec<(String, bool)>> = BTreeMap::new();
        for key in null_keys {
            tree.put_null(&key);
            objects.insert(key, vec![("null".to_owned(), false)]);
        }
        let changes = changes.iter().flat_map(|change| std::iter::repeat_n(change, change.2));
        for (nth, (key, deletes, _)) in changes.enumerate().filter(|_| has_versioning) {
            let id = version_id(nth, nth < 20);
            tree.put_version(key, &id, if *deletes { EntryKind::DeleteMarker } else { EntryKind::File });
            objects.entry(key.clone()).or_default().insert(0, (id, *deletes));
        }
        let versioning = if has_versioning { Versioning::ByPointer } else { Versioning::Off };
        for query in queries {
            assert_eq!(list_all(&tree, query.clone(), versioning).0, expected(&objects, &query), "{query:?}");
        }
    }
}

fn large_tree(requests_max: usize) -> MemoryTree {
    MemoryTree {
        batch_max: usize::MAX,
        requests_max,
        ..MemoryTree::default()
    }
}

#[test]
fn a_live_key_behind_many_delete_markers_is_found_with_bounded_work_per_page() {
    let mut tree = large_tree(100);
    for nth in 0..3000 {
        tree.put_version(&format!("d/{nth:04}"), &version_id(nth, false), EntryKind::DeleteMarker);
    }
    tree.put_null("d/z");
    for (query, expected) in [("", "d/z"), ("delimiter=/", "d/"), ("delimiter=/&list-type=2", "d/")] {
        let (lines, requests) = list_all(&tree, Query::parse("b", query).unwrap(), Versioning::ByPointer);
        assert_eq!(Vec::from_iter(lines.iter().map(|line| &line.0)), [expected]);
        assert!(requests < 120, "{requests}");
    }
}

#[test]
fn a_page_does_not_read_the_keys_that_it_skips() {
    let mut tree = large_tree(usize::MAX);
    for nth in 0..20_000 {
        tree.put_null(&format!("a-{nth:05}"));
    }
    tree.put_null("a/x");
    for (query, count) in [
        ("delimiter=-", 2),
        ("marker=a/", 1),
        ("prefix=a-0000", 10),
        ("", 20_001),
    ] {
        let (lines, requests) = list_all(&tree, Query::parse("b", query).unwrap(), Versioning::Off);
        assert_eq!(lines.len(), count, "{query}");
        assert!(requests <= 6, "{query}: {requests}");
    }
}

#[test]
fn a_pointer_to_a_deleted_version_lists_no_object() {
    let mut tree = large_tree(usize::MAX);
    tree.put_version("k", &version_id(1, false), EntryKind::DeleteMarker);
    tree.entry("k.versions").latest_id = Some(version_id(2, false));
    let (lines, _) = list_all(&tree, Query::parse("b", "").unwrap(), Versioning::ByPointer);
    assert_eq!(lines, []);
}
