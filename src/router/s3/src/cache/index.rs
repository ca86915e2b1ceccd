//! The index of cached responses, with LRU eviction.

use std::collections::BTreeMap;
use std::sync::Arc;

use http::StatusCode;

use super::key;
use super::record::CacheEntry;
use crate::range::Extent;

/// The minimum size charged for an entry, in bytes, because each takes two files.
const ENTRY_SIZE_MIN: u64 = 4096;
/// An entry takes about 2 KiB of memory, whatever the size of its object.
const ENTRIES_MAX: usize = 2 * RANGES_MAX;
/// A client that seeks in a large object creates one entry per read.
const RANGES_MAX: usize = 16_384;

/// All cached entries.
#[derive(Debug, Default)]
pub(super) struct Index {
    records: BTreeMap<String, (u64, Arc<CacheEntry>)>,
    /// The same records, least recently used first.
    by_use: BTreeMap<u64, Arc<CacheEntry>>,
    ranges: usize,
    used: u64,
    lru_tick: u64,
}

impl Index {
    pub(super) fn get(&self, key: &str) -> Option<&Arc<CacheEntry>> {
        self.records.get(key).map(|(_, record)| record)
    }

    /// Marks an entry as just used.
    pub(super) fn touch(&mut self, key: &str) {
        if let Some((lru_tick, record)) = self.records.get_mut(key) {
            self.by_use.remove(lru_tick);
            self.lru_tick += 1;
            *lru_tick = self.lru_tick;
            self.by_use.insert(self.lru_tick, record.clone());
        }
    }

    /// The entry with this key, and those that append a range to it.
    fn with_base_key(&self, base: &str) -> impl Iterator<Item = &Arc<CacheEntry>> + use<'_> {
        // `!` is the character after the space.
        self.records
            .range(base.to_owned()..format!("{base}!"))
            .map(|(_, (_, record))| record)
    }

    /// The cached ranges of an object. All have the same `ETag`.
    pub(super) fn ranges(&self, base: &str) -> impl Iterator<Item = &Arc<CacheEntry>> + use<'_> {
        self.with_base_key(base).filter(|record| record.range.is_some())
    }

    /// Ranges that cover `wanted` without a gap, in order.
    pub(super) fn covering_ranges(&self, base: &str, wanted: Extent) -> Option<Vec<Arc<CacheEntry>>> {
        let mut ranges: Vec<_> = self.ranges(base).collect();
        ranges.sort_by_key(|record| record.extent().start);
        let mut ranges = ranges.into_iter().peekable();
        let (mut at, mut covering_ranges) = (wanted.start, Vec::new());
        while at < wanted.end {
            let begun = std::iter::from_fn(|| ranges.next_if(|record| record.extent().start <= at));
            let usable = begun.filter(|record| record.extent().end > at);
            let best = usable.max_by_key(|record| record.extent().end)?;
            at = best.extent().end;
            covering_ranges.push(best.clone());
        }
        Some(covering_ranges)
    }

    /// Adds an entry. Returns the entries evicted to keep the total within `max`, which may include the new one.
    pub(super) fn add(&mut self, record: CacheEntry, max: u64) -> Vec<Arc<CacheEntry>> {
        self.remove(&record.key);
        self.lru_tick += 1;
        self.used += size(&record);
        self.ranges += usize::from(record.range.is_some());
        let record = Arc::new(record);
        self.by_use.insert(self.lru_tick, record.clone());
        self.records.insert(record.key.clone(), (self.lru_tick, record));
        let mut evicted = Vec::new();
        let is_full = |index: &Self| index.used > max || index.records.len() > ENTRIES_MAX;
        while is_full(self) || self.ranges > RANGES_MAX {
            let oldest = self.by_use.values().find(|it| is_full(self) || it.range.is_some());
            let Some(oldest) = oldest.cloned() else { break };
            evicted.extend(self.remove(&oldest.key));
        }
        evicted
    }

    pub(super) fn remove(&mut self, key: &str) -> Option<Arc<CacheEntry>> {
        let (lru_tick, record) = self.records.remove(key)?;
        self.by_use.remove(&lru_tick);
        self.ranges -= usize::from(record.range.is_some());
        self.used = self.used.saturating_sub(size(&record));
        Some(record)
    }

    /// Whether `newer` is a range within a larger entry of the same content.
    pub(super) fn is_redundant(&self, newer: &CacheEntry) -> bool {
        let Some(range) = newer.range else { return false };
        let mut same = self
            .with_base_key(key::base(&newer.key))
            .filter(|it| it.has_same_content(newer));
        same.any(|older| older.extent() != range && older.extent().contains(range))
    }

    /// Keys of the entries that a newer response replaces, contains or contradicts.
    pub(super) fn superseded_by(&self, newer: &CacheEntry) -> Vec<String> {
        let (base, mut keys) = (key::base(&newer.key), vec![newer.key.clone()]);
        if let Some(target) = base.strip_prefix("GET ")
            && newer.status() != StatusCode::RANGE_NOT_SATISFIABLE
        {
            let is_contained = |older: &CacheEntry| older.range.is_some_and(|range| newer.extent().contains(range));
            let related = self.with_base_key(base).chain(self.get(&format!("HEAD {target}")));
            let superseded = related.filter(|older| !older.has_same_content(newer) || is_contained(older));
            keys.extend(superseded.map(|older| older.key.clone()));
        }
        keys
    }

    /// The keys of all entries that satisfy `predicate`.
    pub(super) fn keys(&self, predicate: impl Fn(&CacheEntry) -> bool) -> Vec<String> {
        self.by_use
            .values()
            .filter(|it| predicate(it))
            .map(|it| it.key.clone())
            .collect()
    }
}

fn size(record: &CacheEntry) -> u64 {
    record.length.max(ENTRY_SIZE_MIN)
}

#[cfg(test)]
mod tests {
    use http::Response;

    use super::*;

    fn record(key: &str, length: u64) -> CacheEntry {
        let (head, ()) = Response::new(()).into_parts();
        CacheEntry::of(key.to_owned(), &head, length).unwrap()
    }

    fn range(start: u64, length: u64) -> CacheEntry {
        let (mut range, end) = (record("GET /b/k?", length), start + length);
        range.set_extent(Extent {
            start,
            end,
            size: 1 << 20,
        });
        range
    }

    proptest::proptest! {
        #[test]
        fn a_range_is_covered_exactly_if_all_its_bytes_were_read(
            reads in proptest::collection::vec((0..40_u64, 1..15_u64), 0..12),
            wanted in (0..40_u64, 1..25_u64),
        ) {
            let mut index = Index::default();
            for newer in reads.iter().map(|(start, length)| range(*start, *length)) {
                if !index.is_redundant(&newer) {
                    for key in index.superseded_by(&newer) {
                        index.remove(&key);
                    }
                    index.add(newer, u64::MAX);
                }
            }
            let wanted = range(wanted.0, wanted.1).extent();
            let was_read = |at| reads.iter().any(|(start, length)| (*start..start + length).contains(&at));
            assert_eq!(index.covering_ranges("GET /b/k?", wanted).is_some(), (wanted.start..wanted.end).all(was_read));
        }
    }

    #[test]
    fn small_ranges_are_limited_and_displace_only_each_other() {
        let mut index = Index::default();
        index.add(record("whole", 1), u64::MAX);
        for start in (0..).take(RANGES_MAX + 9) {
            index.add(range(start, 1), u64::MAX);
        }
        assert!(index.get("whole").is_some());
        assert_eq!(index.records.len(), RANGES_MAX + 1);
    }

    #[test]
    fn small_objects_are_limited_in_number() {
        let mut index = Index::default();
        for nth in 0..=ENTRIES_MAX {
            index.add(record(&nth.to_string(), 1), u64::MAX);
        }
        assert!(index.get("0").is_none() && index.get("1").is_some());
    }

    #[test]
    fn the_least_recently_used_entry_is_evicted_first() {
        let mut index = Index::default();
        let max = 3 * ENTRY_SIZE_MIN;
        for key in ["a", "b", "c"] {
            assert!(index.add(record(key, 1), max).is_empty());
        }
        index.touch("a");
        let evicted = index.add(record("d", ENTRY_SIZE_MIN + 1), max);
        let evicted: Vec<&str> = evicted.iter().map(|record| record.key.as_str()).collect();
        assert_eq!(evicted, ["b", "c"]);
        // One that is too large for all the room.
        assert_eq!(index.add(record("e", max + 1), max).len(), 3);
        assert_eq!((index.used, index.records.len()), (0, 0));
    }
}
