//! Finds in one pass the ranges of ids in which large indexes differ, so that only those are compared object by object.

use std::hash::{BuildHasher as _, RandomState};

use quorate_model::seaweedfs::ObjectId;

use crate::index::{Entry, State};

/// Ids are assigned in order, so the writes that a copy has missed fall into few ranges.
const RANGE_IDS: u64 = 1024;
/// Distant ranges share a bucket.
const BUCKETS: usize = 65_521;
/// The newest equal buckets are compared too, to find the last shared object. If they have none, a repair only keeps more objects.
const NEWEST_BUCKETS: usize = 16;

/// Copies with equal buckets have the same objects in them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Bucket {
    sum: u64,
    /// Concurrent writes reach the copies in any order, but their order relative to a deletion matters.
    deletions: u64,
    highest: ObjectId,
}

/// The digest of one index.
#[derive(Debug)]
pub(crate) struct Digest<'a> {
    hasher: &'a RandomState,
    buckets: Vec<Bucket>,
}

/// The buckets to compare. The default is all of them.
#[derive(Debug, Default)]
pub(crate) struct Selection(Vec<bool>);

impl<'a> Digest<'a> {
    pub(crate) fn new(hasher: &'a RandomState) -> Self {
        Self {
            hasher,
            buckets: vec![Bucket::default(); BUCKETS],
        }
    }

    pub(crate) fn add(&mut self, entry: Entry) {
        let bucket = &mut self.buckets[bucket_of(entry.object)];
        let hash = self
            .hasher
            .hash_one([entry.object, bucket.deletions << 2 | entry.state as u64]);
        bucket.sum = bucket.sum.wrapping_add(hash);
        bucket.deletions += u64::from(entry.state != State::Live);
        bucket.highest = bucket.highest.max(entry.object);
    }
}

impl Selection {
    pub(crate) fn of(digests: &[Digest<'_>]) -> Self {
        let Some((first, others)) = digests.split_first() else {
            return Self::default();
        };
        let differs = |nth: usize| others.iter().any(|other| other.buckets[nth] != first.buckets[nth]);
        let mut selected = Vec::from_iter((0..BUCKETS).map(differs));
        let mut equal = Vec::from_iter((0..BUCKETS).filter(|nth| !selected[*nth] && first.buckets[*nth].highest > 0));
        equal.sort_unstable_by_key(|nth| first.buckets[*nth].highest);
        for nth in equal.into_iter().rev().take(NEWEST_BUCKETS) {
            selected[nth] = true;
        }
        Self(selected)
    }

    pub(crate) fn contains(&self, object: ObjectId) -> bool {
        self.0.get(bucket_of(object)).is_none_or(|is_selected| *is_selected)
    }
}

const fn bucket_of(object: ObjectId) -> usize {
    (object / RANGE_IDS % BUCKETS as u64) as usize
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quorate_testkit::Rng;

    use super::*;

    #[test]
    fn every_object_that_differs_is_selected_and_many_others_are_not() {
        let (mut rng, hasher, mut logs) = (Rng::new(1), RandomState::new(), [Vec::new(), Vec::new()]);
        for range in 0..5000 {
            let mut entries = [(); 4].map(|()| Entry {
                object: range * RANGE_IDS + rng.below(2),
                state: if rng.chance(300) { State::Deleted } else { State::Live },
                ..Entry::default()
            });
            logs[0].extend(entries);
            entries.swap(rng.below(4) as usize, 3);
            logs[1].extend(entries.into_iter().skip(rng.chance(50).into()));
        }
        let selection = Selection::of(&logs.each_ref().map(|log| {
            let mut digest = Digest::new(&hasher);
            log.iter().for_each(|entry| digest.add(*entry));
            digest
        }));
        let mut states = [BTreeMap::new(), BTreeMap::new()];
        for (state, log) in states.iter_mut().zip(&logs) {
            state.extend(log.iter().map(|entry| (entry.object, entry.state)));
        }
        let skipped = Vec::from_iter(states[0].keys().filter(|object| !selection.contains(**object)));
        assert!(
            skipped
                .iter()
                .all(|object| states[0].get(*object) == states[1].get(*object))
        );
        assert!(states[0] != states[1] && skipped.len() > states[0].len() / 3);
        assert!(selection.contains(4999 * RANGE_IDS));
    }
}
