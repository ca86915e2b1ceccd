//! Which answers are kept, and which goes first when there is no room.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::record::Record;

/// Answers without a body of note count as if they had one of this length, in bytes: each takes two files.
const LEAST: u64 = 4096;

/// All that is kept.
#[derive(Debug, Default)]
pub(super) struct Index {
    records: BTreeMap<String, (u64, Arc<Record>)>,
    used: u64,
    turn: u64,
}

impl Index {
    /// Finds an answer, which counts as used then.
    pub(super) fn find(&mut self, key: &str) -> Option<Arc<Record>> {
        self.turn += 1;
        let (turn, record) = self.records.get_mut(key)?;
        *turn = self.turn;
        Some(record.clone())
    }

    /// Adds an answer; returns those that have to go so that all together take `max` at most. It may be itself.
    pub(super) fn add(&mut self, record: Record, max: u64) -> Vec<Arc<Record>> {
        self.remove(&record.key);
        self.turn += 1;
        self.used += size(&record);
        self.records.insert(record.key.clone(), (self.turn, Arc::new(record)));
        let mut gone = Vec::new();
        while self.used > max {
            let oldest = self.records.values().min_by_key(|(turn, _)| *turn);
            let Some(key) = oldest.map(|(_, record)| record.key.clone()) else {
                break;
            };
            gone.extend(self.remove(&key));
        }
        gone
    }

    pub(super) fn remove(&mut self, key: &str) -> Option<Arc<Record>> {
        let (_, record) = self.records.remove(key)?;
        self.used = self.used.saturating_sub(size(&record));
        Some(record)
    }

    /// Removes the answer to `HEAD` that a newer one to `GET` contradicts. `HEAD` is answered from that one then.
    pub(super) fn remove_contradicted(&mut self, newer: &Record) -> Option<Arc<Record>> {
        let key = format!("HEAD {}", newer.key.strip_prefix("GET ")?);
        let (_, older) = self.records.get(&key)?;
        let agrees = (older.status(), older.etag()) == (newer.status(), newer.etag());
        if agrees { None } else { self.remove(&key) }
    }

    /// Keys of all answers for which `goes` holds.
    pub(super) fn keys(&self, goes: impl Fn(&str) -> bool) -> Vec<String> {
        self.records.keys().filter(|key| goes(key)).cloned().collect()
    }
}

fn size(record: &Record) -> u64 {
    record.length.max(LEAST)
}

#[cfg(test)]
mod tests {
    use http::Response;

    use super::*;

    fn record(key: &str, length: u64) -> Record {
        let (head, ()) = Response::new(()).into_parts();
        Record::of(key.to_owned(), &head, length).unwrap()
    }

    #[test]
    fn what_was_used_longest_ago_goes_first() {
        let mut index = Index::default();
        let max = 3 * LEAST;
        for key in ["a", "b", "c"] {
            assert!(index.add(record(key, 1), max).is_empty());
        }
        assert!(index.find("a").is_some());
        let gone = index.add(record("d", LEAST + 1), max);
        let gone: Vec<&str> = gone.iter().map(|record| record.key.as_str()).collect();
        assert_eq!(gone, ["b", "c"]);
        // One that is too large for all the room.
        assert_eq!(index.add(record("e", max + 1), max).len(), 3);
        assert_eq!((index.used, index.records.len()), (0, 0));
    }
}
