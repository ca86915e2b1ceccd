//! Compares the copies of a volume in pages, from the newest object to the oldest.
//!
//! A page has only the objects that need work, so memory does not depend on the size of the volume. Each object is on
//! at most one page, with its state in every copy, and the rules of `quorate_model::seaweedfs` judge it as they would
//! in the whole index.
//!
//! The indexes are read one window at a time.

use quorate_model::seaweedfs::{CopyIndexes, ObjectId};

use crate::Error;
use crate::digest::Selection;
use crate::index::{Entry, State};
use crate::indexes::Index;
use crate::limits::WINDOW_ENTRIES;
use crate::replicas::Replicas;

const PAGE_OBJECTS: usize = 4096;

/// Given one object that differs between the copies, returns whether it belongs on a page.
pub(crate) type NeedsWork<'a> = &'a (dyn Fn(&CopyIndexes) -> bool + Sync);

#[derive(Debug)]
pub(crate) struct Comparison<'a> {
    /// The servers that have a copy.
    holders: &'a [String],
    /// The ranges of ids in which the copies may differ.
    selection: Selection,
    /// The highest id that has not been compared.
    highest: Option<ObjectId>,
    /// The state of each copy, without objects.
    states: CopyIndexes,
    page: CopyIndexes,
    /// The number of objects that still fit on the page.
    page_capacity_left: usize,
}

impl<'a> Comparison<'a> {
    pub(crate) fn new(holders: &'a [String]) -> Self {
        Self {
            holders,
            selection: Selection::default(),
            highest: Some(ObjectId::MAX),
            states: CopyIndexes::new(),
            page: CopyIndexes::new(),
            page_capacity_left: 0,
        }
    }

    /// The next page of objects that need work. There is always a first page, even if it has no objects.
    pub(crate) async fn next_page(
        &mut self,
        replicas: &Replicas<'_>,
        needs_work: NeedsWork<'_>,
    ) -> Result<Option<CopyIndexes>, Error> {
        if self.states.is_empty() {
            self.selection = replicas.selection(self.holders).await?;
        }
        self.page_capacity_left = PAGE_OBJECTS;
        while let Some(highest) = self.highest.filter(|_| self.page_capacity_left > 0) {
            let wanted = |object| object <= highest && self.selection.contains(object);
            let (indexes, _permit) = replicas.indexes(self.holders, WINDOW_ENTRIES, &wanted).await?;
            self.compare(indexes, needs_work);
        }
        Ok(Some(std::mem::take(&mut self.page)).filter(|page| !page.is_empty()))
    }

    fn compare(&mut self, mut indexes: Vec<Index>, needs_work: NeedsWork<'_>) {
        indexes.sort_by(|one, other| one.server_addr.cmp(&other.server_addr));
        indexes.dedup_by(|one, other| one.server_addr == other.server_addr);
        for Index { server_addr, state, .. } in &indexes {
            for copies in [&mut self.states, &mut self.page] {
                let copy = copies.entry(server_addr.clone()).or_default();
                (copy.writability, copy.revision) = (state.writability, state.revision);
            }
        }
        let mut lowest = indexes.iter().map(|it| it.window.lowest).max().unwrap_or_default();
        let mut entries = Vec::new();
        while let Some(object) = indexes
            .iter()
            .filter_map(|it| Some(it.window.entries.last()?.object))
            .max()
            && object >= lowest
        {
            entries.clear();
            entries.extend(
                indexes
                    .iter_mut()
                    .map(|it| it.window.entries.pop_if(|last| last.object == object)),
            );
            self.compare_object(object, &entries, needs_work);
            if self.page_capacity_left == 0 {
                lowest = object;
            }
        }
        self.highest = lowest.checked_sub(1);
        for (copy, state) in self.page.values_mut().zip(self.states.values()) {
            copy.last_shared = state.last_shared;
        }
    }

    /// `entries` are in the order of the copies.
    fn compare_object(&mut self, object: ObjectId, entries: &[Option<Entry>], needs_work: NeedsWork<'_>) {
        let is_live = |entry: &Option<Entry>| entry.is_some_and(|it| it.state == State::Live);
        let live = entries.iter().filter(|it| is_live(it)).count();
        for (state, entry) in self.states.values_mut().zip(entries) {
            if live > 1 && is_live(entry) {
                state.last_shared.get_or_insert(object);
            }
        }
        if live == 0 || live == entries.len() {
            return;
        }
        let mut single = self.states.clone();
        add(entries, &mut single);
        if needs_work(&single) {
            add(entries, &mut self.page);
            self.page_capacity_left -= 1;
        }
    }
}

fn add(entries: &[Option<Entry>], copies: &mut CopyIndexes) {
    for (entry, copy) in entries.iter().zip(copies.values_mut()) {
        if let Some(entry) = entry {
            entry.add_to(copy);
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::seaweedfs::{CopyIndex, MissingObject, missed_deletions, missing_objects, surplus_copy};
    use quorate_testkit::Rng;

    use super::*;
    use crate::window::Window;

    /// A random index file, and its content.
    fn random_copy(rng: &mut Rng) -> (Vec<Entry>, CopyIndex) {
        let (mut log, mut whole) = (Vec::new(), CopyIndex::default());
        whole.revision = rng.chance(400).into();
        let ids = 1 + rng.below(40);
        for offset in 1..rng.below(70) {
            let object = if rng.chance(10) { ObjectId::MAX } else { rng.below(ids) };
            let mut entry = Entry {
                object,
                offset,
                ..Entry::default()
            };
            if rng.chance(150) {
                entry.state = State::Deleted;
                whole.deleted_locations.extend(whole.live.remove_entry(&object));
                whole.deleted.insert(object);
            } else {
                whole.deleted.remove(&object);
                whole.deleted_locations.remove(&object);
                whole.live.insert(object, entry.location());
            }
            log.push(entry);
        }
        (log, whole)
    }

    #[test]
    fn pages_of_any_size_lead_to_the_same_work_as_whole_indexes() {
        let holders = ["b", "c", "a"].map(str::to_owned);
        let rules: [fn(&CopyIndexes) -> Vec<MissingObject<'_>>; 3] = [missing_objects, missed_deletions, |copies| {
            surplus_copy(copies, 2, &["a".to_owned()], &[]).unwrap().transfers
        }];
        for (seed, rule) in (0..900).zip(rules.iter().cycle()) {
            let mut rng = Rng::new(seed);
            let copies = holders.clone().map(|server_addr| (server_addr, random_copy(&mut rng)));
            let work = |copies: &CopyIndexes| Vec::from_iter(rule(copies).iter().map(|it| format!("{it:?}")));
            let (mut comparison, mut found) = (Comparison::new(&holders), Vec::new());
            while let Some(highest) = comparison.highest {
                let indexes = copies.iter().map(|(server_addr, (log, whole))| {
                    let mut window = Window::new(2 + rng.below(20) as usize);
                    log.iter()
                        .filter(|it| it.object <= highest)
                        .for_each(|it| window.push(*it));
                    assert!(window.entries.len() <= 20);
                    let state = CopyIndex {
                        revision: whole.revision,
                        ..CopyIndex::default()
                    };
                    Index {
                        server_addr: server_addr.clone(),
                        state,
                        window: window.finish(),
                    }
                });
                if comparison.page_capacity_left == 0 {
                    comparison.page_capacity_left = 3;
                }
                comparison.compare(indexes.collect(), &|copies| !rule(copies).is_empty());
                if comparison.page_capacity_left == 0 || comparison.highest.is_none() {
                    assert!(comparison.page.values().all(|copy| copy.live.len() <= 3));
                    found.extend(work(&std::mem::take(&mut comparison.page)));
                }
            }
            let mut expected = work(
                &copies
                    .into_iter()
                    .map(|(server_addr, (_, whole))| (server_addr, whole))
                    .collect(),
            );
            expected.sort();
            found.sort();
            assert_eq!(found, expected, "seed {seed}");
        }
    }
}
